package watch

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics holds a hub's Prometheus counters.
type metrics struct {
	resets  prometheus.Counter
	refused prometheus.Counter
}

// newMetrics registers the metrics of h, unless registerer is nil. It panics if two hubs have
// the same registry.
func newMetrics(registerer prometheus.Registerer, h *Hub) *metrics {
	factory := promauto.With(registerer)
	count := func(name, help string) prometheus.Counter {
		return factory.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	gauge := func(name, help string, value *atomic.Int64) {
		factory.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value.Load()) })
	}
	gauge("tally_watch_watchers", "Watched groups, summed over all connections.", &h.watchers)
	gauge("tally_watch_groups", "Groups with watchers or with indexed events. Events are indexed only if there are watchers.", &h.groups)
	gauge("tally_watch_ring_events", "Recent events that are kept in memory for watchers that reconnect.", &h.ring.events)
	gauge("tally_watch_ring_bytes", "Estimated memory of the recent events that are kept for watchers that reconnect.", &h.ring.bytes)
	return &metrics{
		resets:  count("tally_watch_resets_total", "Resets sent to watchers, which contain a group's state instead of events. This includes resets that watchers asked for."),
		refused: count("tally_watch_refused_total", "Watches and live queries refused because there were too many."),
	}
}
