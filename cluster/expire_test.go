package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// setExpiring sets count counters in groups of their own, which expire after ttl.
func setExpiring(t *testing.T, n *clustertest.Node, ttl time.Duration, count int) {
	t.Helper()
	for done := 0; done < count; {
		m := &counter.Mutation{Batch: true}
		for range min(counter.BatchOperationsMax, count-done) {
			m.Operations = append(m.Operations, counter.Operation{Kind: counter.Set, Group: fmt.Sprint("g", done), Counters: []counter.Counter{{Key: "a", Value: 1}},
				Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: ttl.Milliseconds()}})
			done++
		}
		if _, err := n.Process().Cluster().Propose(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
}

// wantGroups checks how many groups the nodes have, without any request to the cluster.
func wantGroups(t *testing.T, c *clustertest.Cluster, want int) {
	t.Helper()
	for _, n := range c.Running() {
		if got := len(n.Machine().List("", "", 1<<20, false).Groups); got != want {
			t.Errorf("%s has %d groups, want %d", n.ID, got, want)
		}
	}
}

// Counters expire although no client calls the cluster and the leader changes. A node that was away
// gets a snapshot.
func TestCountersExpire(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		setExpiring(t, leader, 10*time.Second, 3)
		setExpiring(t, leader, time.Minute, 1) // g0 again
		c.WaitAgree()
		time.Sleep(9 * time.Second)
		wantGroups(t, c, 3)
		time.Sleep(1200 * time.Millisecond)
		wantGroups(t, c, 1)

		leader.Crash()
		next := c.WaitLeader(c.Others(leader)...)
		time.Sleep(40 * time.Second)
		wantGroups(t, c, 1)
		time.Sleep(10 * time.Second)
		wantGroups(t, c, 0)
		leader.Start()
		c.WaitAgree()
		wantGroups(t, c, 0)
		if next.Machine().NextDeadline() < time.Now().UnixMilli() {
			t.Error("there is a deadline left")
		}
	})
}

// All nodes are restarted with a snapshot, and log time stands still meanwhile.
func TestExpiryAfterARestart(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		setExpiring(t, c.WaitLeader(), time.Hour, 50)
		for range 30 {
			mustIncrease(t, c.Node("n1"), 1)
		}
		waitSnapshot(c, c.Nodes()...)
		for _, n := range c.Nodes() {
			n.Crash()
		}
		time.Sleep(59 * time.Minute)
		for _, n := range c.Nodes() {
			n.Start()
		}
		c.WaitLeader()
		c.WaitAgree()
		wantGroups(t, c, 51)
		time.Sleep(time.Minute)
		wantGroups(t, c, 1)
	})
}

// Other changes pass while many counters expire together.
func TestManyCountersExpireTogether(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		setExpiring(t, leader, 10*time.Second, 5000)
		time.Sleep(10 * time.Second)
		passed := 0
		for leader.Machine().NextDeadline() != math.MaxInt64 {
			mustIncrease(t, leader, 1)
			passed++
			time.Sleep(time.Millisecond)
		}
		if passed < 50 {
			t.Errorf("%d changes passed meanwhile", passed)
		}
		c.WaitAgree()
		wantGroups(t, c, 1)
	})
}

// The clocks of all nodes were an hour ahead, so log time still is. Counters must not live for an
// hour.
func TestCountersExpireAfterWrongClocks(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		startWithLogTimeAhead(t, c)
		leader := c.WaitLeader()
		for range 3 {
			setExpiring(t, leader, 10*time.Second, 1)
			time.Sleep(9 * time.Second)
			wantGroups(t, c, 2)
			time.Sleep(12 * time.Second)
			wantGroups(t, c, 1)
		}
	})
}

// Counters that expire all the time must not take the last space of nearly full disks.
func TestExpiryOnFullDisks(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		m := &counter.Mutation{Batch: true}
		for i := range int64(100) { // one of them expires each second
			m.Operations = append(m.Operations, counter.Operation{Kind: counter.Set, Group: fmt.Sprint("g", i), Counters: []counter.Counter{{Key: "a", Value: 1}},
				Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000 * (i + 1)}})
		}
		if _, err := leader.Process().Cluster().Propose(t.Context(), m); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes() {
			n.Disk().SetFreeBytes(server.Default().DiskReserveBytes - 1)
		}
		c.WaitFor("changes to be refused", func() bool { return leader.Increase(group, key, 1).Code == counter.DiskFull })
		time.Sleep(5 * time.Second) // leaders resign until they know that all disks are full
		before := leader.Machine().AppliedIndex()
		time.Sleep(time.Minute)
		if entries := leader.Machine().AppliedIndex() - before; entries == 0 || entries > 10 {
			t.Errorf("%d entries in a minute", entries)
		}
	})
}

// While log time is ahead, a time to live must not count from the previous entry, which may be old.
func TestCountersDoNotExpireEarlyAfterWrongClocks(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		startWithLogTimeAhead(t, c)
		leader := c.WaitLeader()
		time.Sleep(30 * time.Second)
		setExpiring(t, leader, 10*time.Second, 1)
		time.Sleep(time.Second)
		wantGroups(t, c, 2)
	})
}

// contributeUntil adds 10,000 contributions of 1 to the counter of mustIncrease, and waits until
// they expire.
func contributeUntil(t *testing.T, n *clustertest.Node, deadline time.Time) {
	t.Helper()
	for batch := range 10 {
		m := &counter.Mutation{Batch: true}
		for i := range 1000 {
			m.Operations = append(m.Operations, counter.Operation{Kind: counter.Contribute, Group: group, Contributor: fmt.Sprint(batch, "-", i),
				Counters: []counter.Counter{{Key: key, Value: 1}}, Expiry: counter.Expiry{Rule: counter.ExpireAt, Ms: deadline.UnixMilli()}})
		}
		if _, err := n.Process().Cluster().Propose(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Until(deadline))
}

// A change waits for the backlog of its group, sees none of it, and counts as one call.
func TestChangeBehindManyDeadlines(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		deadline := time.Now().Add(10 * time.Second)
		contributeUntil(t, leader, deadline)
		reply := increaseAs(c.Others(leader)[0], "ann")
		wantAdmitted(t, reply, "mutations", callsMax-1)
		if reply.Counters[key] != 1 {
			t.Errorf("got %v, want 1", reply)
		}
		if waited := time.Since(deadline); waited > 250*time.Millisecond {
			t.Errorf("the change waited %v of virtual time: the leader has paused", waited)
		}
	})
}

func TestBacklogOutlastsARequest(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		for _, n := range c.Others(leader) {
			c.Delay(leader, n, 20*time.Millisecond) // for each command that undoes some
		}
		contributeUntil(t, leader, time.Now().Add(10*time.Second))
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		m := &counter.Mutation{Operations: []counter.Operation{{Kind: counter.Delete, Group: group, All: true}}}
		if _, err := leader.Process().Cluster().Propose(ctx, m); !errors.Is(err, counter.Overloaded) {
			t.Errorf("got %v, want %s", err, counter.Overloaded)
		}
		wantGroups(t, c, 1)
	})
}

// One expire command for each round trip would remove a third of what these callers create.
func TestExpiryKeepsUpWithCallers(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		for _, follower := range c.Others(leader) {
			c.Delay(leader, follower, 100*time.Millisecond)
		}
		for round := range 40 {
			m := &counter.Mutation{Batch: true}
			for i := range counter.BatchOperationsMax {
				m.Operations = append(m.Operations, counter.Operation{
					Kind: counter.Set, Group: fmt.Sprint(round, ":", i), Counters: []counter.Counter{{Key: "a"}, {Key: "b"}, {Key: "c"}},
					Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000},
				})
			}
			if _, err := leader.Process().Cluster().Propose(t.Context(), m); err != nil {
				t.Fatal(err)
			}
			if lateMs := leader.Machine().TimeMs() - leader.Machine().NextDeadline(); lateMs > 1500 {
				t.Fatalf("after %d batches, the oldest counter expired %d ms ago", round, lateMs)
			}
		}
	})
}
