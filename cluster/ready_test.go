package cluster_test

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/fsm"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
)

// slowMachine applies nothing while the gate is full.
type slowMachine struct {
	*fsm.Machine
	gate chan struct{} // with room for one
}

func (m *slowMachine) ApplyBatch(entries []*raft.Log) []any {
	m.gate <- struct{}{}
	defer func() { <-m.gate }()
	return m.Machine.ApplyBatch(entries)
}

// The log of a follower grows, but the follower does not apply it.
func TestNodeThatFallsBehindIsNotReady(t *testing.T) {
	gates := map[string]chan struct{}{}
	observe := func(id string, machine *fsm.Machine, _ func() bool) raft.FSM { return &slowMachine{machine, gates[id]} }
	clustertest.Run(t, clustertest.Options{Observe: observe, Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		for _, n := range c.Nodes() {
			gates[n.ID] = make(chan struct{}, 1)
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
		leader := c.WaitLeader()
		slow := c.Others(leader)[0]
		c.WaitFor(slow.ID+" to be ready", func() bool { ok, _ := slow.Ready("caught_up"); return ok })
		gates[slow.ID] <- struct{}{}
		mustIncrease(t, leader, 1)
		time.Sleep(noticed)
		wantReady(t, slow, false, false)
		wantReady(t, leader, true, true)
		<-gates[slow.ID]
		c.WaitFor(slow.ID+" to catch up", func() bool { ok, _ := slow.Ready("caught_up"); return ok })
		wantReady(t, slow, true, true)
	})
}

// replayingMachine needs a second for each entry that it applies.
type replayingMachine struct{ *fsm.Machine }

func (m replayingMachine) ApplyBatch(entries []*raft.Log) []any {
	responses := make([]any, len(entries))
	for i, entry := range entries {
		before := m.AppliedIndex()
		responses[i] = m.Apply(entry)
		if m.AppliedIndex() > before {
			time.Sleep(time.Second)
		}
	}
	return responses
}

// A node that is told to stop while it applies its log does not apply the rest first.
func TestStopWhileTheLogIsApplied(t *testing.T) {
	slow := false
	observe := func(_ string, machine *fsm.Machine, _ func() bool) raft.FSM {
		if slow {
			return replayingMachine{machine}
		}
		return machine
	}
	clustertest.Run(t, clustertest.Options{Nodes: 1, Observe: observe}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		for range 100 {
			mustIncrease(t, n, 1)
		}
		n.Crash()
		slow = true
		n.Start()
		c.WaitFor("the first entries to be applied", func() bool { return n.Machine().AppliedIndex() > 5 })
		began := time.Now()
		if err := n.Close(); err != nil || time.Since(began) > 5*time.Second {
			t.Errorf("it stopped after %v: %v", time.Since(began), err)
		}
	})
}

// Raft reads all committed entries before it notices a stop. On a slow disk that takes a while, and
// Raft panics if the storage is closed meanwhile.
func TestStopWhileTheLogIsReadSlowly(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		for range 20 {
			mustIncrease(t, n, 1)
		}
		n.Restart()
		reads := n.Disk().Calls(storage.OpGetLog)
		n.Disk().Inject(storage.OpGetLog, memdisk.Fault{Delay: 400 * time.Millisecond, Times: 20})
		c.WaitFor("the log to be read", func() bool { return n.Disk().Calls(storage.OpGetLog) > reads+1 })
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}
