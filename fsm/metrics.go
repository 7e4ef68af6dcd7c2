package fsm

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics are the machine's Prometheus metrics. They are the only part of the package that reads a
// clock, and the state never depends on them.
type metrics struct {
	apply    prometheus.Histogram
	entries  prometheus.Counter
	refusals prometheus.Counter
	replays  prometheus.Counter
	persist  prometheus.Histogram
	restore  prometheus.Histogram
	restores prometheus.Counter
}

// newMetrics registers the metrics of m unless registerer is nil. It panics if another machine
// uses the same registry.
func newMetrics(registerer prometheus.Registerer, m *Machine) *metrics {
	factory := promauto.With(registerer)
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		return factory.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
	}
	count := func(name, help string) prometheus.Counter {
		return factory.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	gauge := func(name, help string, value func(*state) float64) {
		factory.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			m.mu.RLock()
			defer m.mu.RUnlock()
			return value(m.state)
		})
	}
	shortTimes := prometheus.ExponentialBuckets(5e-6, 4, 10) // 5 us to 1.3 s
	longTimes := prometheus.ExponentialBuckets(1e-3, 4, 10)  // 1 ms to 4.4 min
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "tally_fsm_replay_bytes", Help: "Bytes of the log after the last snapshot, which the next start applies again.",
	}, func() float64 { return float64(m.BytesAfterSnapshot()) })
	gauge("tally_fsm_groups", "Groups that have counters.", func(s *state) float64 { return float64(s.groups.Count) })
	gauge("tally_fsm_holds", "Holds of all groups.", func(s *state) float64 { return float64(s.holds.shares.Len()) })
	gauge("tally_fsm_contributions", "Contributions to all counters.", func(s *state) float64 { return float64(s.contributions.shares.Len()) })
	gauge("tally_fsm_once_ids", "Deduplication IDs (once), and IDs of recently confirmed holds.", func(s *state) float64 { return float64(s.ids.entries.Len()) })
	gauge("tally_fsm_bytes", "Approximate memory of all counters, holds, contributions, rankings and IDs.", func(s *state) float64 { return float64(s.bytes()) })
	gauge("tally_fsm_idempotency_keys", "Keys in the idempotency table.", func(s *state) float64 { return float64(s.idempotency.len()) })
	gauge("tally_fsm_idempotency_spent_keys", "Idempotency keys that are kept without a result, so that their retries are refused.", func(s *state) float64 { return float64(s.idempotency.spent.Len()) })
	gauge("tally_fsm_idempotency_result_bytes", "Bytes of the results in the idempotency table.", func(s *state) float64 { return float64(s.idempotency.resultBytes) })
	gauge("tally_fsm_idempotency_mark_seconds", "Eviction watermark: idempotency keys up to this Unix time may have been evicted.",
		func(s *state) float64 { return float64(s.idempotency.watermarkAt(s.timeMs)) / 1000 })
	gauge("tally_fsm_idempotency_early_eviction_age_seconds", "Age of the last idempotency key, other than a UUIDv7, that was evicted before it was ten minutes old. 0 if there was none in the last ten minutes, or if at most half of the room for such keys is used.",
		func(s *state) float64 { return float64(s.idempotency.earlyAgeMs(time.Now().UnixMilli())) / 1000 })
	gauge("tally_fsm_applied_index", "Index of the last log entry applied.", func(s *state) float64 { return float64(s.appliedIndex) })
	gauge("tally_fsm_log_time_seconds", "Log time, as Unix time.", func(s *state) float64 { return float64(s.timeMs) / 1000 })
	return &metrics{
		apply:    histogram("tally_fsm_apply_seconds", "Time to apply a batch of log entries.", shortTimes),
		entries:  count("tally_fsm_entries_total", "Log entries applied."),
		refusals: count("tally_fsm_refusals_total", "Commands that the state machine refused."),
		replays:  count("tally_fsm_replays_total", "Retries that were answered with the result of an earlier attempt."),
		persist:  histogram("tally_fsm_snapshot_persist_seconds", "Time to write a snapshot.", longTimes),
		restore:  histogram("tally_fsm_restore_seconds", "Time to read and verify a snapshot.", longTimes),
		restores: count("tally_fsm_restores_total", "Snapshots that replaced the state."),
	}
}
