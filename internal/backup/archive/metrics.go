package archive

import (
	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/monitoring/metric"
)

type metrics struct {
	uploads, bytes *prometheus.CounterVec
	failures, gaps prometheus.Counter
}

// RegisterOff registers the metrics of a node without an archive, so that all nodes have the same.
func RegisterOff(registerer prometheus.Registerer) error {
	_, err := newMetrics(registerer, nil)
	return err
}

func newMetrics(registerer prometheus.Registerer, w *Writer) (*metrics, error) {
	var set metric.Set
	set.GaugeFunc("tally_archive_enabled", "1 if this node has --backup-to.", func() float64 { return metric.OneIf(w != nil) })
	status := func() counter.Archive {
		if w == nil {
			return counter.Archive{}
		}
		return w.Status()
	}
	set.GaugeFunc("tally_archive_lag_seconds", "Age of the oldest write that is not in the archive yet, or 0 if there is none.", func() float64 { return status().LagSeconds })
	set.GaugeFunc("tally_archive_interval_seconds", "The setting --backup-interval, which is the normal lag.", func() float64 { return status().IntervalSeconds })
	set.GaugeFunc("tally_archive_loss", "1 for 24 hours after objects or states were found to be lost.", func() float64 { return metric.OneIf(status().Loss != "") })
	set.GaugeFunc("tally_archive_maintenance_failing", "1 while the leader cannot verify or prune the archive.", func() float64 { return metric.OneIf(status().MaintenanceError != "") })
	m := &metrics{
		uploads:  set.Counters("tally_archive_uploads_total", "Objects that this node has uploaded, by kind (base or log).", "kind"),
		bytes:    set.Counters("tally_archive_uploaded_bytes_total", "Size of the objects that this node has uploaded, by kind (base or log).", "kind"),
		failures: set.Counter("tally_archive_failures_total", "Failed attempts to read, write or prune the archive."),
		gaps:     set.Counter("tally_archive_gaps_total", "Times that the log was compacted before its upload."),
	}
	for _, k := range []kind{kindBase, kindLog} {
		m.uploads.WithLabelValues(k.String())
		m.bytes.WithLabelValues(k.String())
	}
	return m, set.Register(registerer)
}

func (m *metrics) uploaded(o object) {
	m.uploads.WithLabelValues(o.kind.String()).Inc()
	m.bytes.WithLabelValues(o.kind.String()).Add(float64(o.bytes))
}
