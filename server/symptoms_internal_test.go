package server

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/admission"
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
