package restores_test

import (
	"net/http"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

// A node loses power at its nth write to the disk, for every n until it has joined before that.
func TestJoinOfARestoredClusterSurvivesACrash(t *testing.T) {
	need.Slow(t)
	writes := []storage.Operation{storage.OpSaveIdentity, storage.OpSet, storage.OpSetUint64, storage.OpStoreLogs, storage.OpCreateSnapshot}
	asNonVoter := 0
	for n, crashed := 0, true; crashed && !t.Failed(); n++ {
		clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			mustIncrease(t, c.Node("n1"), 7)
			c.WaitAgree()
			restored, victim, third := c.Nodes()[n%3], c.Nodes()[(n+1)%3], c.Nodes()[(n+2)%3]
			restored.Recover()
			victim.SetAside()
			third.SetAside()
			victim.Start()
			turns := make(chan struct{}, n) // the nth write finds it full
			for _, op := range writes {
				victim.Disk().Inject(op, memdisk.Fault{Delay: 10 * time.Millisecond, Call: func() {
					select {
					case turns <- struct{}{}:
					default:
						victim.Crash()
					}
				}})
			}
			restored.Start()
			third.Start()
			c.WaitFor("the crash or the end of the join", func() bool {
				member, _ := restored.Member(victim.ID)
				return !victim.Running() || victim.Do(http.MethodGet, "/readyz", "").OK() && member.Voter
			})
			victim.Disk().Heal()
			crashed = !victim.Running()
			deadline := time.Now().Add(2 * server.Default().RequestTimeout)
			c.WaitFor("the leader to stop waiting to give it a vote", func() bool { return time.Now().After(deadline) })
			if member, isMember := restored.Member(victim.ID); crashed && isMember && !member.Voter {
				asNonVoter++
			}
			victim.Restart()
			for _, n := range c.Nodes() {
				waitVoter(t, c, n.ID)
				waitReady(t, c, n)
				if reply := n.Read(group); reply.Counters[key] != 7 {
					t.Errorf("%s reads %v", n.ID, reply)
				}
			}
		})
	}
	if asNonVoter == 0 {
		t.Error("no crash has hit a non-voter")
	}
}

// A machine that is off never answers the question whether it has replaced the cluster.
func TestDeadMemberHardlyDelaysTheFirstWrite(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		c.WaitAgree()
		c.Isolate(n1)
		for _, n := range c.Nodes() {
			n.Crash()
		}
		n2.Start()
		n3.Start()
		c.WaitFor("an election", func() bool { return n2.LeaderID() != "" })
		elected := time.Now()
		mustIncrease(t, n2, 1)
		if took := time.Since(elected); took > 200*time.Millisecond {
			t.Errorf("the first write was acknowledged %v after the election", took)
		}
	})
}
