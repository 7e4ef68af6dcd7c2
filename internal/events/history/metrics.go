package history

import (
	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/monitoring/metric"
)

// The kinds of problems. They are labels in metrics: never rename one.
const (
	problemDisk    = "disk_error"
	problemFull    = "disk_full"
	problemSize    = "size_limit"
	problemCorrupt = "corruption"
)

type metrics struct {
	fetching prometheus.Gauge
	problems *prometheus.CounterVec
}

func (h *History) registerMetrics() error {
	var set metric.Set
	set.GaugeFunc("tally_history_bytes", "Size of the history.", func() float64 { return float64(h.oldest().newerBytes) })
	set.GaugeFunc("tally_history_oldest_timestamp_seconds", "Unix time at which the history begins.", func() float64 { return float64(h.oldest().to[timeMs]) / 1000 })
	set.GaugeFunc("tally_history_gaps", "Ranges that this node lacks between its oldest and its newest events.", func() float64 { return float64(len(h.gaps()) - 1) })
	h.metrics.fetching = set.Gauges("tally_history_fetching", "1 while this node has a gap that other members may still fill.").WithLabelValues()
	h.metrics.problems = set.Counters("tally_history_problems_total", "Problems of the history, by kind: failed disk operations (disk_error), files that were deleted early (disk_full or size_limit), and corrupt files (corruption).", "kind")
	for _, kind := range []string{problemDisk, problemFull, problemSize, problemCorrupt} {
		h.metrics.problems.WithLabelValues(kind)
	}
	return set.Register(h.config.Registerer)
}

// report logs and counts err, unless it is nil.
func (h *History) report(kind, message string, err error) {
	if err != nil {
		h.metrics.problems.WithLabelValues(kind).Inc()
		h.config.Logger.Warn(message, "error", err)
	}
}
