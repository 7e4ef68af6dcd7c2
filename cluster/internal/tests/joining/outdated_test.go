package joining_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
)

// A node returns with an earlier copy of its data. All others refuse it, even those that
// have restarted since. Its next start fails without them.
func TestOldDataDirectoryIsRefused(t *testing.T) {
	need.Slow(t)
	for _, test := range []struct {
		name       string
		sinceCopy  func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node)
		wantReason string
	}{
		{"without changes", func(t *testing.T, c *clustertest.Cluster, _ *clustertest.Node) {
			mustIncrease(t, c.Node("n1"), 150)
		}, "had applied entry"},
		{"without a term", func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node) {
			if reply := c.WaitLeader().TransferLeadership(""); !reply.OK() {
				t.Fatal(reply)
			}
			c.WaitLeader()
		}, "had reached term"},
		{"without a start", func(_ *testing.T, c *clustertest.Cluster, n *clustertest.Node) {
			n.Restart()
			c.WaitAgree()
		}, "start 2 of the node was already made"},
	} {
		for _, othersRestart := range []bool{false, true} {
			t.Run(test.name, func(t *testing.T) {
				clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
					n := c.Others(c.WaitLeader())[0]
					mustIncrease(t, n, 50)
					c.WaitAgree()
					earlier := n.Disk().Copy()
					test.sinceCopy(t, c, n)
					c.WaitAgree()
					want := n.Read(group).Counters[key]
					time.Sleep(noticed)
					n.PutBack(earlier)
					others := c.Others()
					if othersRestart {
						for _, other := range others {
							other.Crash()
						}
						for _, other := range others {
							other.Start()
						}
					}
					n.Start()
					wantRefusal(t, n, "remove "+n.ID+" from the cluster, then join the node under a new ID")
					if !strings.Contains(n.Failure().Error(), test.wantReason) {
						t.Errorf("it was refused because of %q, want %q", n.Failure(), test.wantReason)
					}

					c.Isolate(n)
					if err := n.TryStart(); !errors.Is(err, storage.ErrDamaged) || !strings.Contains(err.Error(), test.wantReason) {
						t.Errorf("the next start, alone, ended with %v", err)
					}
					c.WaitLeader(others...)
					if reply := others[0].RemoveMember(n.ID); !reply.OK() {
						t.Fatalf("removing %s: %v", n.ID, reply)
					}
					n4 := joining(c, "n4", others[0].ID+":9101")
					waitVoter(t, c, "n4")
					if got := n4.Read(group).Counters[key]; got != want {
						t.Errorf("the counter is %d, want %d", got, want)
					}
				})
			})
		}
	}
}

// The copy was made as soon as the node was ready for the first time.
func TestOldDataOfANewMember(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n4 := joining(c, "n4", "n1:9101")
		ready := func() bool { ok, _ := n4.Ready("caught_up"); return ok }
		waitVoter(t, c, "n4")
		c.WaitFor("n4 to be ready", ready)
		earlier := n4.Disk().Copy()
		n4.Restart()
		c.WaitFor("n4 to be ready again", ready)
		n4.PutBack(earlier)
		n4.Start()
		wantRefusal(t, n4, "its data is outdated")
	})
}

// The copy was made while the node was the only member, so it needs no vote to lead. It must still
// wait for a heartbeat timeout, because the others reach and refuse it only in that time.
func TestOldDataOfTheFounder(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		mustIncrease(t, n, 1)
		earlier := n.Disk().Copy()
		for _, id := range []string{"n2", "n3"} {
			joining(c, id, "n1:9101")
			waitVoter(t, c, id)
		}
		mustIncrease(t, n, 50)
		time.Sleep(noticed)
		n.PutBack(earlier)
		c.WaitLeader(c.Others(n)...)
		time.Sleep(noticed)
		n.Start()
		if reply := n.Increase(group, key, 1); reply.OK() {
			t.Errorf("the old copy has acknowledged a change: %v", reply)
		}
		wantRefusal(t, n, "its data is outdated")
	})
}

// Restarts, crashes and snapshots on sound disks must not look like an old copy.
func TestRestartsAreNotTakenForOldData(t *testing.T) {
	need.Slow(t)
	for name, end := range map[string]func(*clustertest.Node){
		"killed":     (*clustertest.Node).Kill,
		"power loss": (*clustertest.Node).Crash,
	} {
		for _, monotonic := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				// With so few entries kept, nodes that were away need a snapshot.
				o := clustertest.Options{MonotonicLogs: monotonic, Configure: withSnapshotsNow(5)}
				clustertest.Run(t, o, func(t *testing.T, c *clustertest.Cluster) {
					for round := range 24 {
						leader := c.WaitLeader()
						for range 30 {
							leader.Increase(group, key, 1)
						}
						time.Sleep(2 * time.Second)    // records are saved in some rounds
						ended := c.Nodes()[:1+round%3] // 3: all at once
						for _, n := range ended {
							end(n)
						}
						if len(ended) == 1 {
							leader = c.WaitLeader()
							for range 60 {
								leader.Increase(group, key, 1)
							}
						}
						for _, n := range ended {
							n.Start()
						}
						c.WaitAgree(c.Nodes()...)
					}
				})
			})
		}
	}
}

// Copies of all nodes work if all nodes were stopped while they were made.
func TestBackupOfAllNodes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		mustIncrease(t, c.Node("n1"), 1)
		time.Sleep(noticed)
		for _, n := range c.Nodes() {
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
		backup := map[*clustertest.Node]*memdisk.Disk{}
		for _, n := range c.Nodes() {
			backup[n] = n.Disk().Copy()
			n.Start()
		}
		c.WaitAgree()
		mustIncrease(t, c.Node("n1"), 1)
		time.Sleep(noticed)
		for _, n := range c.Nodes() {
			n.PutBack(backup[n])
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
		c.WaitAgree()
		if got := c.Node("n1").Read(group).Counters[key]; got != 1 {
			t.Errorf("the counter is %d, want 1", got)
		}
	})
}

// The snapshot of a virtual machine restores an earlier state of a running process. The
// other nodes notice that this process has had newer data.
func TestProcessThatWasSetBackStops(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Others(c.WaitLeader())[0]
		other := c.Others(n)[0]
		c.WaitAgree()
		time.Sleep(noticed)
		other.Crash()
		raiseRecord(t, other, n.ID)
		other.Start()
		wantRefusal(t, n, "had applied entry 1000000")
	})
}

// raiseRecord makes a node that is down record more progress for another one.
func raiseRecord(t *testing.T, n *clustertest.Node, of string) {
	t.Helper()
	store := n.Disk().Open().Stable
	defer n.Disk().Kill()
	records := map[string]peer.Progress{}
	data, err := store.Get([]byte("Members"))
	if err == nil {
		err = json.Unmarshal(data, &records)
	}
	if err != nil {
		t.Fatal(err)
	}
	progress := records[of]
	progress.Index = 1_000_000
	records[of] = progress
	if data, err = json.Marshal(records); err != nil || progress.StartID == "" {
		t.Fatalf("%s knows %v: %v", n.ID, records, err)
	}
	if err := store.Set([]byte("Members"), data); err != nil {
		t.Fatal(err)
	}
}

// An acknowledged change is on n1 and n3 only. n3 returns with an old copy that n2 cannot
// recognise, because n2 was cut off when n3 had more. n2 and n3 continue without the
// change. n1 must not delete it silently, however often it restarts.
func TestLostChangesAreReported(t *testing.T) {
	for name, leave := range map[string]func(*clustertest.Cluster, *clustertest.Node){
		"cut off": func(c *clustertest.Cluster, n *clustertest.Node) { c.Isolate(n) },
		"down":    func(_ *clustertest.Cluster, n *clustertest.Node) { time.Sleep(noticed); n.Crash() },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
				c.WaitAgree()
				c.Isolate(n2)
				c.WaitLeader(n1, n3)
				earlier := n3.Disk().Copy()
				mustIncrease(t, n1, 100)
				c.WaitAgree(n1, n3)
				leave(c, n1)
				n3.PutBack(earlier)
				c.Network().Heal(n2.ID, n3.ID)
				c.Network().Heal(n3.ID, n2.ID)
				n3.Start()
				c.WaitLeader(n2, n3)
				mustIncrease(t, n2, 1)

				c.Heal()
				if name == "down" {
					n1.Start()
				}
				wantLossReported(t, n1)
			})
		})
	}
}

// As in the previous test, but n1 no longer has the log entries that the leader could replace. n1
// must not continue to answer reads with changes that the other nodes lack. A snapshot of the
// leader must not replace them either.
func TestLostChangesAreReportedWithAShortLog(t *testing.T) {
	need.Slow(t)
	for name, since := range map[string]func(*clustertest.Cluster, *clustertest.Node){
		"the leader has its whole log": func(*clustertest.Cluster, *clustertest.Node) {},
		"the leader has a snapshot":    func(c *clustertest.Cluster, leader *clustertest.Node) { increaseUntil(c, leader, 50) },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Configure: withSnapshotsNow(5)}, func(t *testing.T, c *clustertest.Cluster) {
				n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
				c.WaitAgree()
				c.Isolate(n2)
				c.WaitLeader(n1, n3)
				earlier := n3.Disk().Copy()
				increaseUntil(c, n1, 150)
				c.Isolate(n1)
				n3.PutBack(earlier)
				c.Network().Heal(n2.ID, n3.ID)
				c.Network().Heal(n3.ID, n2.ID)
				n3.Start()
				since(c, c.WaitLeader(n2, n3))

				c.Heal()
				wantLossReported(t, n1)
			})
		})
	}
}

// wantLossReported checks that n stops because the cluster has lost changes, and does not start
// again. After a restart, a later snapshot of the leader could replace these changes.
func wantLossReported(t *testing.T, n *clustertest.Node) {
	t.Helper()
	const want = "the cluster has lost changes"
	if err := n.WaitFailure(); !strings.Contains(err.Error(), want) {
		t.Errorf("%s ended itself because of %v", n.ID, err)
	}
	if err := n.TryStart(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the next start of %s returned %v, want %q", n.ID, err, want)
	}
}

// The survivor knows that another member had applied more entries.
func TestSurvivorIsBehind(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n1 := c.Node("n1")
		c.WaitAgree()
		time.Sleep(noticed)
		n1.Crash()
		raiseRecord(t, n1, "n2")
		if ahead := n1.Recover().Ahead; len(ahead) != 1 || ahead["n2"] != 1_000_000 {
			t.Errorf("ahead are %v", ahead)
		}
	})
}
