package server

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"tally/counter"
	"tally/internal/overload/admission"
	"tally/internal/testkit/admissiontest"
)

func TestFullMemoryIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller, fill := admissiontest.WithMemory()
		registry := prometheus.NewRegistry()
		if err := controller.Metrics.Register(registry); err != nil {
			t.Fatal(err)
		}
		var o overload
		var log strings.Builder
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go o.measure(ctx, registry, hclog.New(&hclog.LoggerOptions{Output: &log}))
		for period, full := range []bool{false, true, true, false} {
			fill(full)
			_ = controller.CheckMemory(admission.Users)
			time.Sleep(overloadPeriod)
			synctest.Wait()
			if got := o.memoryFull.Load(); got != full {
				t.Errorf("period %d: got %v, want %v", period, got, full)
			}
		}
		if got := strings.Count(log.String(), "lack of memory"); got != 1 {
			t.Errorf("the log is %q", log.String())
		}
	})
}

func TestLateWatchesOrQueriesAreASymptomForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ago := func(age time.Duration) *dto.Metric {
			return &dto.Metric{Gauge: &dto.Gauge{Value: new(float64(time.Now().Add(-age).Unix()))}}
		}
		for _, test := range []struct {
			watch, query time.Duration
			want         bool
		}{{0, time.Hour, true}, {time.Hour, 0, true}, {skipShown, skipShown, false}} {
			var symptoms counter.Symptoms
			addSymptom(&symptoms, "tally_http_watch_last_late_time_seconds", ago(test.watch))
			addSymptom(&symptoms, "tally_live_last_late_time_seconds", ago(test.query))
			if symptoms.WatchersLate != test.want {
				t.Errorf("%+v: got %+v", test, symptoms)
			}
		}
	})
}
