package storage

import (
	"sync/atomic"
	"time"

	"tally/internal/monitoring/metric"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	*metric.Set
	storeLogsSeconds prometheus.Observer
	storeLogsEntries prometheus.Observer
	errors           *prometheus.CounterVec
	snapshotBytes    atomic.Uint64 // size of the newest snapshot
	corruptions      *prometheus.CounterVec
	lastCorruption   atomic.Int64 // Unix seconds

	// snapshotUnreadable is set when opening or checking a snapshot fails, and cleared when a new
	// snapshot has been written.
	snapshotUnreadable atomic.Bool
	// corruptEntry is the highest corrupt entry that is known to be in the log, or 0.
	corruptEntry atomic.Uint64
	// fileMissing is set by NoticeDeletions.
	fileMissing atomic.Bool
}

// The values of the label "part".
const (
	partLog      = "log"
	partSnapshot = "snapshot"
)

func newMetrics() *metrics {
	set := new(metric.Set)
	return &metrics{
		Set:              set,
		storeLogsSeconds: set.Histograms("tally_storage_store_logs_seconds", "Time to make one batch of log entries durable.", prometheus.ExponentialBuckets(0.00025, 2, 14)).WithLabelValues(),
		storeLogsEntries: set.Histograms("tally_storage_store_logs_entries", "Log entries in one batch that is made durable.", prometheus.ExponentialBuckets(1, 2, 11)).WithLabelValues(),
		errors:           set.Counters("tally_storage_errors_total", "Failed storage operations. Each failure stops the node, unless it concerns a snapshot.", "operation"),
		corruptions:      set.Counters("tally_storage_corruptions_total", "How often the node has found corrupt data and continued to run, by part (log or snapshot).", "part"),
	}
}

// register registers the metrics, including gauges that query b.
func (m *metrics) register(registerer prometheus.Registerer, b Backing) error {
	if list, err := b.Snapshots.List(); err == nil && len(list) > 0 {
		m.snapshotBytes.Store(uint64(list[0].Size))
	}
	gauge := func(name, help string, query func() (uint64, error)) {
		if query != nil {
			m.GaugeFunc(name, help, newDiskGauge(query).value)
		}
	}
	m.GaugeFunc("tally_storage_snapshot_bytes", "Size of the newest snapshot.", func() float64 { return float64(m.snapshotBytes.Load()) })
	m.corruptions.WithLabelValues(partLog)
	m.corruptions.WithLabelValues(partSnapshot)
	m.GaugeFunc("tally_storage_last_corruption_time_seconds", "Unix time at which the node last found corrupt data, or 0.", func() float64 { return float64(m.lastCorruption.Load()) })
	m.GaugeFunc("tally_storage_corrupt", "1 while the log or the newest snapshot has corruption that is not repaired yet, or a needed file is missing.", func() float64 {
		return metric.OneIf(m.corruptEntry.Load() > 0 || m.snapshotUnreadable.Load() || m.fileMissing.Load())
	})
	gauge("tally_storage_log_bytes", "Size of the log's files. With boltdb it never shrinks, because free pages are reused.", b.LogBytes)
	gauge("tally_storage_free_bytes", "Free space on the disk of the data directory, or 0 if that disk has run out of inodes.", b.FreeBytes)
	return m.Register(registerer)
}

func (m *metrics) stored(entries int, took time.Duration) {
	m.storeLogsSeconds.Observe(took.Seconds())
	m.storeLogsEntries.Observe(float64(entries))
}

func (m *metrics) foundCorruption(part string) {
	m.corruptions.WithLabelValues(part).Inc()
	m.lastCorruption.Store(time.Now().Unix())
}

func (m *metrics) failed(op Operation) {
	m.errors.WithLabelValues(string(op)).Inc()
}
