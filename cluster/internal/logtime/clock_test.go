package logtime

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// newTestClock returns the clock of n1, whose wall clock is ahead by the offset.
func newTestClock(offset *time.Duration) *Clock {
	wall := func() time.Time { return time.Now().Add(*offset) }
	return New("n1", wall, hclog.NewNullLogger())
}

func TestStampsFollowTheMedianOfTheVoters(t *testing.T) {
	voters := []string{"n1", "n2", "n3"}
	for _, test := range []struct {
		name        string
		own         time.Duration            // how far n1's clock is ahead
		others      map[string]time.Duration // how far the other clocks that it knows are ahead
		logTime     time.Duration            // how far log time is ahead
		want        time.Duration            // how far the stamps must be ahead
		saysItIsOff bool
	}{
		{"all clocks right", 0, map[string]time.Duration{"n2": 0, "n3": 0}, 0, 0, false},
		{"own clock an hour ahead", time.Hour, map[string]time.Duration{"n2": 0, "n3": time.Second}, 0, time.Second, true},
		{"own clock an hour behind", -time.Hour, map[string]time.Duration{"n2": 0, "n3": time.Second}, 0, 0, true},
		{"another clock wrong", 0, map[string]time.Duration{"n2": -time.Hour, "n3": time.Second}, 0, 0, false},
		{"two clocks, the earlier counts", time.Hour, map[string]time.Duration{"n3": 0}, 0, 0, true},
		{"no other clock known", time.Minute, nil, 0, time.Minute, false},
		{"the clock of a non-voter", 0, map[string]time.Duration{"n9": time.Hour}, 0, 0, false},
		{"two clocks, the earlier one is behind log time", -time.Hour, map[string]time.Duration{"n3": 0}, -time.Minute, 0, true},
		{"two clocks, the earlier one is hardly behind log time", time.Hour, map[string]time.Duration{"n3": 0}, time.Second, 0, true},
		{"three clocks, log time does not count", time.Hour, map[string]time.Duration{"n2": 0, "n3": 0}, 30 * time.Minute, 0, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTestClock(&test.own)
				time.Sleep(time.Minute)
				for id, ahead := range test.others {
					asked := c.Elapsed()
					time.Sleep(time.Millisecond)
					wallMs := time.Now().Add(ahead).UnixMilli()
					time.Sleep(time.Millisecond)
					c.Observe(id, wallMs, asked, c.Elapsed())
				}
				c.setMedian(voters, time.Now().Add(test.logTime).UnixMilli())
				time.Sleep(time.Hour) // the stamps advance without another exchange
				if got := time.Duration(c.AgreedMs()-time.Now().UnixMilli()) * time.Millisecond; got != test.want {
					t.Errorf("stamps are %v ahead, want %v", got, test.want)
				}
				if says := strings.Contains(c.Check().Detail, "set it right"); says != test.saysItIsOff {
					t.Errorf("check: %q", c.Check().Detail)
				}
			})
		})
	}
}

func TestStampsDoNotFollowAClockThatJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset time.Duration
		c := newTestClock(&offset)
		for _, id := range []string{"n2", "n3"} {
			c.Observe(id, time.Now().UnixMilli(), c.Elapsed(), c.Elapsed())
		}
		offset = time.Hour
		for range 3 { // before and after the next exchange
			if got, want := c.AgreedMs(), time.Now().UnixMilli(); got != want {
				t.Errorf("stamp is %d ms ahead", got-want)
			}
			c.setMedian([]string{"n1", "n2", "n3"}, time.Now().UnixMilli())
		}
	})
}

func TestTimeRunsAtHalfSpeedWhileLogTimeIsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestClock(new(time.Duration))
		start := time.Now()
		logTime := start.Add(time.Minute).UnixMilli()
		for _, step := range []struct{ at, want time.Duration }{
			{0, time.Minute},
			{time.Minute, 90 * time.Second},
			{2 * time.Minute, 2 * time.Minute}, // the clocks have caught up
			{3 * time.Minute, 3 * time.Minute},
		} {
			time.Sleep(step.at - time.Since(start))
			if got := time.UnixMilli(c.NowMs(logTime)).Sub(start); got != step.want {
				t.Errorf("after %v the time is %v, want %v", step.at, got, step.want)
			}
		}
		if later := start.Add(time.Hour).UnixMilli(); c.NowMs(later) != later {
			t.Error("the time is behind log time")
		}
	})
}

func TestOnlyClocksOfVotersAreCounted(t *testing.T) {
	c := newTestClock(new(time.Duration))
	for _, id := range []string{"n2", "n2", "n9"} {
		c.Observe(id, time.Now().UnixMilli(), 0, 0)
	}
	if got := c.Known([]string{"n1", "n2", "n3"}); got != 2 {
		t.Errorf("%d clocks are known, want those of n1 and n2", got)
	}
}
