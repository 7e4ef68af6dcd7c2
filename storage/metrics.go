package storage

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	storeLogsSeconds prometheus.Histogram
	storeLogsEntries prometheus.Histogram
	errors           *prometheus.CounterVec
	snapshotBytes    atomic.Uint64 // size of the newest snapshot
}

func newMetrics() *metrics {
	return &metrics{
		storeLogsSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "tally_storage_store_logs_seconds",
			Help:    "Time to make one batch of log entries durable.",
			Buckets: prometheus.ExponentialBuckets(0.00025, 2, 14),
		}),
		storeLogsEntries: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "tally_storage_store_logs_entries",
			Help:    "Log entries in one batch.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 11),
		}),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tally_storage_errors_total",
			Help: "Failed store calls. All except those of snapshots stop the node.",
		}, []string{"operation"}),
	}
}

// register registers the metrics, including gauges that query b. A gauge reports -1 if its query
// fails.
func (m *metrics) register(registerer prometheus.Registerer, b Backing) error {
	if list, err := b.Snapshots.List(); err == nil && len(list) > 0 {
		m.snapshotBytes.Store(uint64(list[0].Size))
	}
	collectors := []prometheus.Collector{m.storeLogsSeconds, m.storeLogsEntries, m.errors}
	for _, gauge := range []struct {
		name, help string
		value      func() (uint64, error)
	}{
		{"tally_storage_snapshot_bytes", "Size of the newest snapshot.", func() (uint64, error) { return m.snapshotBytes.Load(), nil }},
		{"tally_storage_log_bytes", "Size of the log on disk. The file never shrinks; its free pages are reused.", b.LogBytes},
		{"tally_storage_free_bytes", "Free space on the disk of the data directory.", b.FreeBytes},
	} {
		if gauge.value == nil {
			continue
		}
		collectors = append(collectors, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: gauge.name, Help: gauge.help}, func() float64 {
			value, err := gauge.value()
			if err != nil {
				return -1
			}
			return float64(value)
		}))
	}
	for _, c := range collectors {
		if err := registerer.Register(c); err != nil {
			return err
		}
	}
	return nil
}

func (m *metrics) stored(entries int, took time.Duration) {
	m.storeLogsSeconds.Observe(took.Seconds())
	m.storeLogsEntries.Observe(float64(entries))
}

func (m *metrics) failed(op Operation) {
	m.errors.WithLabelValues(string(op)).Inc()
}
