package serve

import (
	"regexp"
	"strings"
	"sync"

	metrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
)

// raftMetrics exports the metrics of the Raft library to Prometheus, with names
// as Prometheus recommends them: the counter "raft", "replication",
// "appendEntries", "logs" becomes raft_replication_append_entries_logs_total.
// Durations are in milliseconds, the library's unit.
//
// The sink that comes with go-metrics is too slow here: it allocates each name
// again and sorts samples for quantiles. Each write of the log reports some 30
// values, on the goroutines that all changes wait for.
//
// A metric never expires, so a gap in a graph means that the node was down.
type raftMetrics struct {
	registerer                prometheus.Registerer
	counters, gauges, samples sync.Map // the Prometheus metrics, by series
}

var _ metrics.MetricSink = (*raftMetrics)(nil)

// series identifies a metric without allocating: the parts of its name and one
// label. The library uses at most five parts and one label.
type series struct {
	parts [6]string
	label metrics.Label
}

// sampleBuckets suit both durations in milliseconds and numbers of entries.
var sampleBuckets = prometheus.ExponentialBuckets(0.0625, 2, 18)

func (m *raftMetrics) IncrCounter(key []string, val float32) { m.IncrCounterWithLabels(key, val, nil) }
func (m *raftMetrics) SetGauge(key []string, val float32)    { m.SetGaugeWithLabels(key, val, nil) }
func (m *raftMetrics) AddSample(key []string, val float32)   { m.AddSampleWithLabels(key, val, nil) }

// EmitKey does nothing: Prometheus has no metric type for single events.
func (m *raftMetrics) EmitKey([]string, float32) {}

func (m *raftMetrics) IncrCounterWithLabels(key []string, val float32, labels []metrics.Label) {
	found := find(m, &m.counters, key, labels, func(o prometheus.Opts) prometheus.Counter {
		o.Name += "_total"
		return prometheus.NewCounter(prometheus.CounterOpts(o))
	})
	found.Add(float64(val))
}

func (m *raftMetrics) SetGaugeWithLabels(key []string, val float32, labels []metrics.Label) {
	found := find(m, &m.gauges, key, labels, func(o prometheus.Opts) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts(o))
	})
	found.Set(float64(val))
}

func (m *raftMetrics) AddSampleWithLabels(key []string, val float32, labels []metrics.Label) {
	found := find(m, &m.samples, key, labels, func(o prometheus.Opts) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: o.Name, Help: o.Help, ConstLabels: o.ConstLabels, Buckets: sampleBuckets})
	})
	found.Observe(float64(val))
}

// find returns the metric for a series, creating and registering it on first use.
func find[M prometheus.Collector](m *raftMetrics, known *sync.Map, key []string, labels []metrics.Label, create func(prometheus.Opts) M) M {
	var s series
	copy(s.parts[:], key)
	if len(labels) > 0 {
		s.label = labels[0]
	}
	found, ok := known.Load(s)
	if !ok {
		if found, ok = known.LoadOrStore(s, create(s.opts())); !ok {
			// Registration fails only if the library uses one name for two kinds of
			// metric. The metric is then not exported, which is better than a crash.
			_ = m.registerer.Register(found.(M))
		}
	}
	return found.(M)
}

func (s *series) opts() prometheus.Opts {
	parts := s.parts[:]
	for len(parts) > 0 && parts[len(parts)-1] == "" {
		parts = parts[:len(parts)-1]
	}
	o := prometheus.Opts{
		Name: snakeCase(strings.Join(parts, "_")),
		Help: "Raft library: " + strings.Join(parts, ".") + ".",
	}
	if s.label.Name != "" {
		o.ConstLabels = prometheus.Labels{snakeCase(s.label.Name): s.label.Value}
	}
	return o
}

var (
	forbiddenInNames = strings.NewReplacer(" ", "_", ".", "_", "=", "_", "-", "_", "/", "_")
	wordBoundary     = regexp.MustCompile(`([a-z0-9])([A-Z])|([A-Z])([A-Z][a-z])`)
)

// snakeCase turns getRPCType into get_rpc_type.
func snakeCase(name string) string {
	return strings.ToLower(wordBoundary.ReplaceAllString(forbiddenInNames.Replace(name), "${1}${3}_${2}${4}"))
}
