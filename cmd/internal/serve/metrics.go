package serve

import (
	"runtime"

	metrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"tally/cmd/internal/process"
)

// newRegistry returns the registry behind /metrics, with the metrics of the
// process: the build, the Go runtime, and dropped log lines.
func newRegistry(logs *logWriter) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name:        "tally_build_info",
		Help:        "Always 1; the labels name the version and the Go release.",
		ConstLabels: prometheus.Labels{"version": process.Version(), "go": runtime.Version()},
	})
	build.Set(1)
	dropped := prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "tally_log_lines_dropped_total",
		Help: "Log lines dropped because the output was too slow.",
	}, func() float64 { return float64(logs.Dropped()) })
	registry.MustRegister(build, dropped, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return registry
}

// sendRaftMetricsTo sets the process-wide sink of go-metrics, the only one that
// the Raft library writes to.
func sendRaftMetricsTo(registry *prometheus.Registry) (*raftMetrics, error) {
	config := metrics.DefaultConfig("")
	config.EnableHostname = false       // Prometheus adds the instance
	config.EnableRuntimeMetrics = false // the Go collector exports them
	sink := newRaftMetrics(registry)
	_, err := metrics.NewGlobal(config, sink)
	return sink, err
}
