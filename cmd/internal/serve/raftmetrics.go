package serve

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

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
// Only the series of removed members expire, so a gap in a graph means that the node was down.
type raftMetrics struct {
	registerer prometheus.Registerer

	mu       sync.Mutex
	known    map[string]prometheus.Collector // by kind, the parts of the name, and the labels
	memberOf map[string]string               // for the keys of known that describe another member
}

var _ metrics.MetricSink = (*raftMetrics)(nil)

func newRaftMetrics(registerer prometheus.Registerer) *raftMetrics {
	return &raftMetrics{registerer: registerer, known: map[string]prometheus.Collector{}, memberOf: map[string]string{}}
}

const (
	// memberLabel is the library's label for the ID of a follower.
	memberLabel = "peer_id"
	// membersInterval is how often the series of removed members are deleted.
	membersInterval = 5 * time.Second
)

// followMembers deletes the series of removed members until ctx ends. Once for each removal would
// not be enough, because the library still reports its last calls to that member.
func (m *raftMetrics) followMembers(ctx context.Context, members func() (ids []string, known bool)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(membersInterval):
		}
		if ids, known := members(); known {
			m.keepMembers(ids)
		}
	}
}

func (m *raftMetrics) keepMembers(ids []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for series, id := range m.memberOf {
		if !slices.Contains(ids, id) {
			m.registerer.Unregister(m.known[series])
			delete(m.known, series)
			delete(m.memberOf, series)
		}
	}
}

// sampleBuckets suit both durations in milliseconds and numbers of entries.
var sampleBuckets = prometheus.ExponentialBuckets(0.0625, 2, 18)

func (m *raftMetrics) IncrCounter(key []string, val float32) { m.IncrCounterWithLabels(key, val, nil) }
func (m *raftMetrics) SetGauge(key []string, val float32)    { m.SetGaugeWithLabels(key, val, nil) }
func (m *raftMetrics) AddSample(key []string, val float32)   { m.AddSampleWithLabels(key, val, nil) }

// EmitKey does nothing: Prometheus has no metric type for single events.
func (m *raftMetrics) EmitKey([]string, float32) {}

func (m *raftMetrics) IncrCounterWithLabels(key []string, val float32, labels []metrics.Label) {
	found := find(m, "counter", key, labels, func(o prometheus.Opts) prometheus.Counter {
		o.Name += "_total"
		return prometheus.NewCounter(prometheus.CounterOpts(o))
	})
	found.Add(float64(val))
}

func (m *raftMetrics) SetGaugeWithLabels(key []string, val float32, labels []metrics.Label) {
	found := find(m, "gauge", key, labels, func(o prometheus.Opts) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts(o))
	})
	found.Set(float64(val))
}

func (m *raftMetrics) AddSampleWithLabels(key []string, val float32, labels []metrics.Label) {
	found := find(m, "sample", key, labels, func(o prometheus.Opts) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: o.Name, Help: o.Help, ConstLabels: o.ConstLabels, Buckets: sampleBuckets})
	})
	found.Observe(float64(val))
}

// find returns the metric for a series, creating and registering it on first use.
func find[M prometheus.Collector](m *raftMetrics, kind string, key []string, labels []metrics.Label, create func(prometheus.Opts) M) M {
	series := append(make([]byte, 0, 128), kind...) // on the stack
	for _, part := range key {
		series = append(append(series, part...), 0)
	}
	for _, label := range labels {
		series = append(append(series, 0), label.Value...)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	found := m.known[string(series)]
	if found == nil {
		opts := optsOf(key, labels)
		if id, ok := opts.ConstLabels[memberLabel]; ok {
			m.memberOf[string(series)] = id
		}
		found = create(opts)
		m.known[string(series)] = found
		// Registration fails only if the library uses one name for two kinds of
		// metric. The metric is then not exported, which is better than a crash.
		_ = m.registerer.Register(found)
	}
	return found.(M)
}

func optsOf(key []string, labels []metrics.Label) prometheus.Opts {
	o := prometheus.Opts{
		Name:        snakeCase(strings.Join(key, "_")),
		Help:        "Raft library: " + strings.Join(key, ".") + ".",
		ConstLabels: prometheus.Labels{},
	}
	for _, label := range labels {
		o.ConstLabels[snakeCase(label.Name)] = label.Value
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
