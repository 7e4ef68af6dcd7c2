package admission

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestIsBusy(t *testing.T) {
	for name, test := range map[string]struct {
		poll            time.Duration
		services, users int // their loads
		idle            time.Duration
		want            bool
	}{
		"a slow disk":          {poll: slowPoll / 10, services: loadMax - 1},
		"a long log":           {poll: slowPoll / 10, services: loadMax, want: true},
		"short of CPU":         {poll: 2 * slowPoll, services: loadMin, users: 3 * loadMin, want: true},
		"few calls":            {poll: 2 * slowPoll, services: loadMin - 1},
		"because of a crowd":   {poll: 2 * slowPoll, services: loadMin, users: 3*loadMin + 1},
		"a long log and crowd": {poll: 2 * slowPoll, services: loadMax, users: 10 * loadMax, want: true},
		"a past shortage":      {poll: 2 * slowPoll, services: loadMin, idle: signLasts},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := New(Config{Scheduler: &delays{poll: test.poll}})
				defer c.Close()
				for range 200 {
					c.Turn(Services)
					time.Sleep(time.Millisecond)
				}
				for _, r := range []Request{{Class: Users, Items: test.users}, {Class: Services, Items: test.services}} {
					r.Change, r.Items = true, r.Items-requestLoad
					place, _ := begin(c, r, time.Second)
					defer place.Release()
				}
				c.Close()
				time.Sleep(test.idle)
				if got := c.IsBusy(); got != test.want {
					t.Errorf("got %v", got)
				}
			})
		})
	}
}

func TestEndedRequestsAreNoLoad(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		_, _ = begin(c, Request{Items: loadMax, Local: true}, time.Second)
		for _, place := range fill(c, Request{Items: loadMax}) { // the last one is refused
			place.Release()
		}
		if load := c.loads.of[Services].Load(); load != 0 {
			t.Errorf("a load of %d is left", load)
		}
	})
}
