package cluster_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

const regionalRoundTrip = 70 * time.Millisecond

func withDefaultCommitTimeout(config *server.Config) {
	config.CommitTimeout = server.Default().CommitTimeout
}

// moveApart gives all links the round trip.
func moveApart(c *clustertest.Cluster, roundTrip time.Duration) {
	for _, from := range c.Nodes() {
		for _, to := range c.Others(from) {
			c.Delay(from, to, roundTrip/2)
		}
	}
}

// medianRoundTrips makes calls at random times, about 100 per second.
func medianRoundTrips(t *testing.T, call func() clustertest.Reply) float64 {
	random := rand.New(rand.NewPCG(1, 2))
	latencies := make([]time.Duration, 100)
	var calls sync.WaitGroup
	for i := range latencies {
		time.Sleep(time.Duration(random.ExpFloat64() * float64(10*time.Millisecond)))
		calls.Go(func() {
			began := time.Now()
			if reply := call(); !reply.OK() {
				t.Error(reply)
			}
			latencies[i] = time.Since(began)
		})
	}
	calls.Wait()
	slices.Sort(latencies)
	return float64(latencies[len(latencies)/2]) / float64(regionalRoundTrip)
}

func TestRoundTripsOfEachCall(t *testing.T) {
	need.Slow(t)
	for voters, followerRead := range map[int]float64{3: 1, 5: 2} {
		t.Run(fmt.Sprint(voters, " voters"), func(t *testing.T) {
			options := clustertest.Options{Nodes: voters, Configure: withDefaultCommitTimeout}
			clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				follower := c.Others(leader)[0]
				mustIncrease(t, follower, 1)
				moveApart(c, regionalRoundTrip)
				var streams sync.WaitGroup
				expect := func(name string, want float64, call func() clustertest.Reply) {
					streams.Go(func() {
						if got := medianRoundTrips(t, call); got < want || got > want+0.2 {
							t.Errorf("%s takes %.2f round trips, want %v", name, got, want)
						}
					})
				}
				expect("a change on the leader", 1, func() clustertest.Reply { return leader.Increase(group, key, 1) })
				expect("a change on a follower", 2, func() clustertest.Reply { return follower.Increase(group, key, 1) })
				expect("a read on the leader", 1, func() clustertest.Reply { return leader.Read(group) })
				expect("a read on a follower", followerRead, func() clustertest.Reply { return follower.Read(group) })
				streams.Wait()
			})
		})
	}
}

// Neither the round trip nor the commit timeout is paid for each of the 100 requests.
func TestDistantFollowerCatchesUpInAPipeline(t *testing.T) {
	small := func(config *server.Config) { config.AppendEntriesMax, config.CommitTimeout = 4, 50*time.Millisecond }
	clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		away := c.Others(leader)[0]
		away.Crash()
		proposeTogether(t, leader, 400)
		c.Delay(leader, away, regionalRoundTrip)
		away.Start()
		began := time.Now()
		c.WaitAgree()
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

func TestCutOffLeaderRefusesWaitingChangesDefinitely(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		mustIncrease(t, leader, 1)
		c.Isolate(leader)
		changes := newTally(t)
		for range 50 { // within the lease
			changes.send(leader)
			time.Sleep(5 * time.Millisecond)
		}
		changes.wait()
		if changes.acknowledged > 0 || changes.unknown > 25 {
			t.Errorf("%d acknowledged, %d unknown, refused: %v", changes.acknowledged, changes.unknown, changes.codes)
		}
	})
}

// Each of the nodes restarts, so earlier connections to it are of no use.
func TestDistantLeaderKeepsItsFirstLease(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{TLS: true}, func(t *testing.T, c *clustertest.Cluster) {
		time.Sleep(time.Second)
		moveApart(c, 100*time.Millisecond)
		for range 4 {
			time.Sleep(2 * time.Second)
			old := c.WaitLeader()
			old.Crash()
			mustIncrease(t, c.WaitLeader(), 1)
			if strings.Contains(c.Log(), "failed to contact quorum") {
				t.Fatal("a leader has stepped down, although a majority runs")
			}
			old.Start()
			c.WaitAgree()
		}
	})
}

func TestMassExpiryKeepsItsPaceAtADistance(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		setExpiring(t, leader, time.Second, 20_000)
		moveApart(c, regionalRoundTrip)
		time.Sleep(time.Second)
		began := time.Now()
		c.WaitFor("the expiry", func() bool { return leader.Machine().NextDeadline() == math.MaxInt64 })
		if took := time.Since(began); took > 1500*time.Millisecond {
			t.Errorf("it took %v", took)
		}
	})
}
