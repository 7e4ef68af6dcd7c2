package metric_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/monitoring/metric"
)

func TestRegister(t *testing.T) {
	var set metric.Set
	set.Counter("calls_total", "Calls.")
	set.GaugeFunc("ready", "Ready.", func() float64 { return metric.OneIf(true) })
	registry := prometheus.NewRegistry()
	for _, registerer := range []prometheus.Registerer{nil, registry} {
		if err := set.Register(registerer); err != nil {
			t.Fatal(err)
		}
	}
	got, err := registry.Gather()
	if err != nil || len(got) != 2 || got[1].GetMetric()[0].GetGauge().GetValue() != 1 {
		t.Errorf("got %v, %v", got, err)
	}
	if set.Register(registry) == nil {
		t.Error("a conflict is no error")
	}
}
