package logtime

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestOnlyALargeLeadIsReported(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for lead, want := range map[time.Duration]time.Duration{-year: 0, 0: 0, aheadMax: 0, aheadMax + time.Second: aheadMax + time.Second, year: year} {
		synctest.Test(t, func(t *testing.T) {
			if got := newTestClock(new(time.Duration)).Ahead(time.Now().Add(lead).UnixMilli()); got != want {
				t.Errorf("a lead of %v: got %v, want %v", lead, got, want)
			}
		})
	}
}

// Without writes, the clocks pass log time while the time of the next command is still ahead.
func TestIdleLeaderLogsItsLeadUntilItIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := AheadLog{Clock: newTestClock(new(time.Duration)), Logger: hclog.New(&hclog.LoggerOptions{Output: &out})}
		logTimeMs := time.Now().Add(30 * time.Minute).UnixMilli()
		for end := time.Now().Add(2 * time.Hour); time.Now().Before(end); time.Sleep(time.Second) {
			log.Observe(logTimeMs)
		}
		if text := out.String(); strings.Count(text, "[WARN]") != 6 || strings.Count(text, "no longer ahead") != 1 || !strings.Contains(text, "ahead=5m0s") {
			t.Errorf("got %s", text)
		}
	})
}
