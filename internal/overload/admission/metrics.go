package admission

import "github.com/prometheus/client_golang/prometheus"

// metrics are the metrics of a controller. docs/reference/metrics.md lists them.
type metrics struct {
	waiting          *prometheus.GaugeVec
	waited           *prometheus.HistogramVec
	refused          *prometheus.CounterVec
	refusedForMemory prometheus.Counter
}

type queueMetrics struct {
	waiting prometheus.Gauge
	waited  prometheus.Observer
	refused prometheus.Counter
}

func newMetrics(c *Controller) metrics {
	set := &c.Metrics
	set.GaugeFunc("tally_admission_places_held", "Requests that are waiting for the cluster. A large request counts as several.", func() float64 {
		c.mu.Lock()
		defer c.mu.Unlock()
		return float64(c.places.held)
	})
	buckets := []float64{.001, .01, .1, .5, 1, 2, 5}
	m := metrics{
		waiting: set.Gauges("tally_admission_waiting", "Work that is waiting in an admission queue.", "queue"),
		waited:  set.Histograms("tally_admission_wait_seconds", "How long work waited in an admission queue, if it could not begin at once.", buckets, "queue"),
		refused: set.Counters("tally_admission_refused_total", "Work that was refused because the node was overloaded, by queue. Refusals for lack of memory have the label value memory.", "queue"),
	}
	m.refusedForMemory = m.refused.WithLabelValues("memory")
	return m
}

func (m metrics) ofQueue(name string) queueMetrics {
	return queueMetrics{
		waiting: m.waiting.WithLabelValues(name),
		waited:  m.waited.WithLabelValues(name),
		refused: m.refused.WithLabelValues(name),
	}
}
