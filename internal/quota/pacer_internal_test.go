package quota

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerLimitsTheShareOfWork(t *testing.T) {
	for name, c := range map[string]struct{ wait, work, wantPauses time.Duration }{
		"long steps":          {0, time.Millisecond, 100 * 19 * time.Millisecond},
		"short steps":         {0, 20 * time.Microsecond, 99 * 19 * 20 * time.Microsecond}, // after every third
		"a wait for the lock": {time.Second, 95 * time.Microsecond, 100 * 19 * 100 * time.Microsecond},
		"a frozen machine":    {0, time.Minute, 100 * pauseMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := pacer{factor: remeasurePause}
			start := time.Now()
			for range 100 {
				found := time.Now().Add(-c.work)
				p.rest(t.Context(), found.Add(-c.wait), found)
			}
			if got := time.Since(start); got != c.wantPauses {
				t.Errorf("%s: paused for %v, want %v", name, got, c.wantPauses)
			}
		})
	}
}
