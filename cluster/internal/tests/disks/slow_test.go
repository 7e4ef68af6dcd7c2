package disks_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/cluster"
	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/internal/testkit/pipenet"
	"tally/server"
)

// The leader's large packets are lost, as with a wrong MTU. Its heartbeats arrive, but one large
// entry blocks all later ones.
func TestLeaderThatCannotSendEntriesStepsDown(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const packetBytesMax = 1400
		leader := c.WaitLeader()
		others := c.Others(leader)
		for _, n := range others {
			c.Network().Lag(leader.ID, n.ID, func(bytes int) pipenet.Lag {
				if bytes > packetBytesMax {
					return pipenet.Lag{Delay: time.Hour}
				}
				return pipenet.Lag{}
			})
		}
		var counters []string
		for i := range 20 {
			counters = append(counters, fmt.Sprintf(`"%0100d":1`, i))
		}
		if reply := leader.Do(http.MethodPost, "/v1/groups/large/increase", `{"counters":{`+strings.Join(counters, ",")+`}}`); reply.OK() {
			t.Fatalf("the large entry has arrived: %v", reply)
		}
		c.WaitFor("a change to be accepted", func() bool { return others[0].Increase(group, key, 1).OK() })
	})
}

func longTimeouts(config *server.Config) {
	config.LeaderLeaseTimeout = 6 * time.Second
	config.HeartbeatTimeout, config.ElectionTimeout = 7*time.Second, 7*time.Second
	config.RequestTimeout = time.Minute
}

// The timeouts were raised, because the disks stall for seconds. The entries that accumulate
// meanwhile need several messages.
func TestLongTimeoutsAllowSlowDisks(t *testing.T) {
	need.Slow(t)
	const stall = 4500 * time.Millisecond
	clustertest.Run(t, clustertest.Options{Configure: longTimeouts}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		term := leader.Status().Term
		for _, n := range c.Nodes() {
			n.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: stall})
			defer n.Disk().Heal()
		}
		body, _ := largeBatch()
		var clients sync.WaitGroup
		for range 30 {
			clients.Go(func() {
				if reply := leader.Do(http.MethodPost, "/v1/batch", body); !reply.OK() {
					t.Errorf("a batch failed: %v", reply)
				}
			})
		}
		clients.Wait()
		if now := leader.Status().Term; now != term {
			t.Errorf("the term has changed from %d to %d", term, now)
		}
	})
}

// A voter stores the term and its vote before it replies. It lacks an entry, so it does not
// compete with the other candidate.
func TestLongTimeoutsAllowSlowVotes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: longTimeouts}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		voter := c.Others(leader)[0]
		c.Cut(leader, voter)
		mustIncrease(t, leader, 1)
		for _, op := range []storage.Operation{storage.OpSet, storage.OpSetUint64} {
			voter.Disk().Inject(op, memdisk.Fault{Delay: 1200 * time.Millisecond})
		}
		defer voter.Disk().Heal()
		leader.Crash()
		c.WaitLeader()
	})
}

// A transaction of a Redis client can be an entry of several megabytes, which cannot be split.
func TestLargeEntryCrossesASlowLink(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const bytesPerSecond = 1 << 20
		leader := c.WaitLeader()
		busyUntil := time.Now()
		c.Network().Lag(leader.ID, c.Others(leader)[0].ID, func(bytes int) pipenet.Lag {
			delay := max(0, time.Until(busyUntil)) + time.Duration(bytes)*time.Second/bytesPerSecond
			busyUntil = time.Now().Add(delay)
			return pipenet.Lag{Delay: delay}
		})
		o := counter.Operation{Kind: counter.Set, Group: "large"}
		for i := range counter.GroupCountersMax {
			o.Counters = append(o.Counters, counter.Counter{Key: fmt.Sprintf("%0128d", i)})
		}
		m := &counter.Mutation{Batch: true, Operations: slices.Repeat([]counter.Operation{o}, counter.BatchOperationsMax)} // 2.5 MiB
		if _, err := leader.Process().Cluster().Propose(t.Context(), m); err != nil {
			t.Fatal(err)
		}
		mustIncrease(t, leader, 1)
		c.WaitAgree()
	})
}

func TestStopGivesUpWithoutAPanic(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		const entries, delay = 100, 400 * time.Millisecond // longer than any timeout of the stop
		n := c.WaitLeader()
		for range entries {
			mustIncrease(t, n, 1)
		}
		n.Restart()
		reads := n.Disk().Calls(storage.OpGetLog)
		n.Disk().Inject(storage.OpGetLog, memdisk.Fault{Delay: delay, Times: entries})
		c.WaitFor("the log to be read", func() bool { return n.Disk().Calls(storage.OpGetLog) > reads+1 })
		stopping := n.Process().Cluster()
		if err := n.Close(); !errors.Is(err, cluster.ErrStillRunning) {
			t.Errorf("got %v", err)
		}
		<-stopping.RaftEnded()
		synctest.Wait()
		n.Start()
		mustIncrease(t, c.WaitLeader(), 1)
	})
}
