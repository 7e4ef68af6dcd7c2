package peer

import (
	"context"
	"errors"
	"time"

	"tally/internal/monitoring/metric"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the metrics of a port.
type metrics struct {
	metric.Set
	connections    *prometheus.GaugeVec   // by kind
	bytes          *prometheus.CounterVec // by kind, direction
	refused        *prometheus.CounterVec // by direction, reason
	calls          *prometheus.CounterVec // by outcome
	callSeconds    prometheus.Observer
	framesPerWrite prometheus.Observer

	// The counters of calls, by outcome.
	ok, notSent, refusedCalls, broken, expired prometheus.Counter
}

func newMetrics() *metrics {
	m := new(metrics)
	m.connections = m.Gauges("tally_peer_connections", "Open connections from and to other nodes, by kind (raft, entries, calls).", "kind")
	m.bytes = m.Counters("tally_peer_bytes_total", "Bytes received (in) and sent (out) after the handshake, by kind of connection.", "kind", "direction")
	m.refused = m.Counters("tally_peer_handshakes_refused_total", "Connections that ended before both nodes had accepted each other, by direction (in, out) and reason.", "direction", "reason")
	m.calls = m.Counters("tally_peer_calls_total", "Calls to other nodes, by outcome: successful (ok), without effect (not_sent, refused), or with an unknown effect (broken, expired).", "outcome")
	m.callSeconds = m.Histograms("tally_peer_call_seconds", "Latency of the calls to other nodes that received a response.", prometheus.ExponentialBuckets(0.0001, 2, 16)).WithLabelValues()
	m.framesPerWrite = m.Histograms("tally_peer_frames_per_write", "Number of requests or responses in one write to another node.", prometheus.ExponentialBuckets(1, 2, 11)).WithLabelValues()
	for _, class := range refusals() {
		m.refused.WithLabelValues("in", string(class))
		m.refused.WithLabelValues("out", string(class))
	}
	m.ok, m.notSent, m.refusedCalls = m.calls.WithLabelValues("ok"), m.calls.WithLabelValues("not_sent"), m.calls.WithLabelValues("refused")
	m.broken, m.expired = m.calls.WithLabelValues("broken"), m.calls.WithLabelValues("expired")
	return m
}

// called counts a call that has ended.
func (m *metrics) called(start time.Time, err error) {
	switch {
	case err == nil:
		m.ok.Inc()
		m.callSeconds.Observe(time.Since(start).Seconds())
	case errors.Is(err, ErrNotSent):
		m.notSent.Inc()
	case Definite(err):
		m.refusedCalls.Inc()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		m.expired.Inc()
	default:
		m.broken.Inc()
	}
}
