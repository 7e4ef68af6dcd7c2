package server_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
)

// tapLike lets each user of a crowd like once. The returned function waits for the responses. Those
// that fail must have one of the error codes.
func tapLike(t *testing.T, n *clustertest.Node, users int, timeout string, codes ...string) (wait func()) {
	var crowd sync.WaitGroup
	for i := range users {
		crowd.Go(func() {
			header := map[string]string{identity.UserHeader: fmt.Sprint("u", i), "X-Tally-Timeout": timeout}
			reply := n.DoWith(header, "POST", "/v1/groups/live/counters/likes/increase", "")
			code, _, _ := strings.Cut(reply.String(), ":")
			if !reply.OK() && !slices.Contains(codes, code) {
				t.Errorf("got %v, want success or one of %q", reply, codes)
			}
		})
	}
	return crowd.Wait
}

func TestGiftOvertakesLikes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const users = 4000
		leader := c.WaitLeader()
		for _, follower := range c.Others(leader) {
			c.Delay(leader, follower, 100*time.Millisecond)
		}
		wait := tapLike(t, leader, users, "5s")
		time.Sleep(time.Millisecond)
		if gift := leader.Increase("live", "gifts", 1); !gift.OK() {
			t.Error(gift)
		}
		if likes := leader.Machine().Read("live", []string{"likes"}).Counters[0].Value; likes == users {
			t.Errorf("the gift has waited for %d likes", likes)
		}
		wait()
	})
}

func TestCrowdWithoutALeader(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const users = 1200
		follower := c.Others(c.WaitLeader())[0]
		c.WaitAgree()
		c.Isolate(follower)
		c.WaitFor("the loss of the leader", func() bool { return follower.LeaderID() == "" })

		wait := tapLike(t, follower, users, "2s", "no_leader")
		time.Sleep(time.Millisecond)
		started := time.Now()
		stale := follower.DoWith(map[string]string{identity.UserHeader: "reader"}, "GET", "/v1/groups/live/counters?consistency=stale", "")
		if took := time.Since(started); !stale.OK() || took > 0 {
			t.Errorf("a stale read got %v after %v", stale, took)
		}
		wait()

		wait = tapLike(t, follower, users, "5s")
		c.Heal()
		wait()
		c.WaitAgree()
		if likes := follower.Machine().Read("live", nil).Counters[0].Value; likes != users {
			t.Errorf("%d likes were counted, want %d", likes, users)
		}
	})
}

func TestBurstAtADistantNodeThatStops(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		follower := c.Others(leader)[0]
		c.Delay(leader, follower, 100*time.Millisecond)
		wait := tapLike(t, follower, 2000, "1s")
		time.Sleep(time.Millisecond)
		if err := follower.Close(); err != nil {
			t.Error(err)
		}
		wait()
	})
}

func TestNodeThatStopsSendsItsQueueElsewhere(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		follower := c.Others(c.WaitLeader())[0]
		c.WaitAgree()
		c.Isolate(follower)
		c.WaitFor("the loss of the leader", func() bool { return follower.LeaderID() == "" })

		waitForCrowd := tapLike(t, follower, 1100, "800ms", "no_leader", "shutting_down") // takes all places
		time.Sleep(time.Millisecond)
		waitForQueued := tapLike(t, follower, 1, "300ms", "shutting_down")
		time.Sleep(time.Millisecond)
		if err := follower.Close(); err != nil {
			t.Error(err)
		}
		waitForQueued()
		waitForCrowd()
	})
}
