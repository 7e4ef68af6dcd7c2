package cluster_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
)

// slowLog delays every write to the leader's log. It returns a function that counts the
// writes since this call.
func slowLog(leader *clustertest.Node, delay time.Duration) (writes func() int) {
	disk := leader.Disk()
	before := disk.Calls(storage.OpStoreLogs)
	disk.Inject(storage.OpStoreLogs, memdisk.Fault{Delay: delay})
	return func() int { return disk.Calls(storage.OpStoreLogs) - before }
}

// Proposals that arrive while others are in flight share few writes to the log.
func TestBatchesShareWrites(t *testing.T) {
	for _, test := range []struct {
		clients   int64
		writesMax int
	}{{1, 1}, {2, 2}, {32, 7}, {1000, 12}} {
		t.Run(fmt.Sprint(test.clients, " clients"), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				c.WaitAgree()
				writes := slowLog(leader, 50*time.Millisecond)
				tally := newTally(t)
				for range test.clients {
					tally.send(leader)
				}
				tally.wait()
				if tally.acknowledged != test.clients {
					t.Errorf("%d of %d were acknowledged: %v", tally.acknowledged, test.clients, tally.codes)
				}
				if n := writes(); n > test.writesMax {
					t.Errorf("%d writes of the log, want at most %d", n, test.writesMax)
				}
			})
		})
	}
}

func proposeTogether(t *testing.T, leader *clustertest.Node, changes int) {
	mutations := slices.Repeat([]*counter.Mutation{increaseOf(group)}, changes)
	_, errs := leader.Process().Cluster().ProposeAll(t.Context(), mutations)
	if err := cmp.Or(errs...); err != nil {
		t.Error(err)
	}
}

// After many clients have stopped, a change of a single client is delayed only once, and
// only briefly.
func TestBatchDelayIsShortWhenClientsAreGone(t *testing.T) {
	const latency, delayMax = 50 * time.Millisecond, 20 * time.Millisecond
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		slowLog(leader, latency)
		tally := newTally(t)
		for range 64 {
			tally.send(leader)
		}
		tally.wait()
		for _, delay := range []time.Duration{delayMax, 0} {
			start := time.Now()
			if reply := leader.Increase(group, key, 1); !reply.OK() {
				t.Fatal(reply)
			}
			if took, most := time.Since(start), delay+latency+5*time.Millisecond; took > most {
				t.Errorf("took %v, want at most %v", took, most)
			}
		}
	})
}
