// Package metric creates Prometheus metrics, and registers them together. Unlike promauto, it
// reports a conflict as an error.
package metric

import "github.com/prometheus/client_golang/prometheus"

// Set has the metrics that its methods have created.
type Set []prometheus.Collector

func add[C prometheus.Collector](s *Set, c C) C {
	*s = append(*s, c)
	return c
}

// Counter returns a counter without labels.
func (s *Set) Counter(name, help string) prometheus.Counter {
	return s.Counters(name, help).WithLabelValues()
}

// Counters returns a counter with labels.
func (s *Set) Counters(name, help string, labels ...string) *prometheus.CounterVec {
	return add(s, prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels))
}

// Gauges returns a gauge with labels. Without labels, WithLabelValues() is its only series.
func (s *Set) Gauges(name, help string, labels ...string) *prometheus.GaugeVec {
	return add(s, prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels))
}

// Histograms is like Gauges for a histogram.
func (s *Set) Histograms(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return add(s, prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels))
}

// GaugeFunc adds a gauge that calls value at each scrape.
func (s *Set) GaugeFunc(name, help string, value func() float64) {
	s.LabeledGaugeFunc(name, help, nil, value)
}

// LabeledGaugeFunc is like GaugeFunc for one series of a gauge with labels.
func (s *Set) LabeledGaugeFunc(name, help string, labels prometheus.Labels, value func() float64) {
	add(s, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, value))
}

// Register registers the metrics, unless registerer is nil.
func (s Set) Register(registerer prometheus.Registerer) error {
	for i := 0; i < len(s) && registerer != nil; i++ {
		if err := registerer.Register(s[i]); err != nil {
			return err
		}
	}
	return nil
}

// OneIf returns a condition as the value of a gauge.
func OneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
