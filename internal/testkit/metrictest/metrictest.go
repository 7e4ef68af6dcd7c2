// Package metrictest reads metrics in tests.
package metrictest

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// TB has the methods of testing.TB that this package uses. *rapid.T implements it, too.
type TB interface {
	Helper()
	Fatalf(format string, arguments ...any)
}

// All returns all metrics by name and label values, separated by spaces. For a histogram it returns
// the number of observations.
func All(t TB, registry prometheus.Gatherer) map[string]float64 {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatalf("gather the metrics: %v", err)
	}
	all := map[string]float64{}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			var name strings.Builder
			name.WriteString(family.GetName())
			for _, label := range metric.GetLabel() {
				name.WriteString(" " + label.GetValue())
			}
			all[name.String()] = metric.GetCounter().GetValue() + metric.GetGauge().GetValue() + float64(metric.GetHistogram().GetSampleCount())
		}
	}
	return all
}

// Value returns one metric. The test fails if there is none with these label values.
func Value(t TB, registry prometheus.Gatherer, name string, labels ...string) float64 {
	t.Helper()
	name = strings.Join(append([]string{name}, labels...), " ")
	value, found := All(t, registry)[name]
	if !found {
		t.Fatalf("no metric %s", name)
	}
	return value
}

// Sum returns the sum of a metric over all labels.
func Sum(t TB, registry prometheus.Gatherer, name string) (sum float64) {
	t.Helper()
	for key, value := range All(t, registry) {
		if key == name || strings.HasPrefix(key, name+" ") {
			sum += value
		}
	}
	return sum
}
