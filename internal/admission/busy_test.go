package admission

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestIsBusy(t *testing.T) {
	for name, test := range map[string]struct {
		poll            time.Duration
		services, users int // items in progress
		idle            time.Duration
		want            bool
	}{
		"a slow disk":          {poll: slowPoll / 10, services: busyItems - 1},
		"a long log":           {poll: slowPoll / 10, services: busyItems, want: true},
		"short of CPU":         {poll: 2 * slowPoll, services: 100, users: 300, want: true},
		"because of a crowd":   {poll: 2 * slowPoll, services: 100, users: 301},
		"a long log and crowd": {poll: 2 * slowPoll, services: busyItems, users: 10 * busyItems, want: true},
		"a past shortage":      {poll: 2 * slowPoll, services: 100, idle: shortageLasts},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := New(Config{Scheduler: &delays{poll: test.poll}})
				defer c.Close()
				for range 200 {
					c.Turn(Services)
					time.Sleep(time.Millisecond)
				}
				for class, items := range map[Class]int{Services: test.services, Users: test.users} {
					place, _ := begin(c, Request{Class: class, Items: items, Change: true}, time.Second)
					defer place.Release()
				}
				c.Close()
				time.Sleep(test.idle)
				if got := c.IsBusy(Services); got != test.want {
					t.Errorf("got %v", got)
				}
			})
		})
	}
}

func TestEndedRequestsAreNoLoad(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		_, _ = begin(c, Request{Items: busyItems, Local: true}, time.Second)
		for _, place := range fill(c, Request{Items: busyItems}) { // the last one is refused
			place.Release()
		}
		if items := c.load.items[Services].Load(); items != 0 {
			t.Errorf("%d items are left", items)
		}
	})
}
