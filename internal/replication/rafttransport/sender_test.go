package rafttransport_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
	"tally/internal/replication/rafttransport"
	"tally/internal/testkit/pipenet"
)

func TestAcknowledgementWaitsForTheLeadersSync(t *testing.T) {
	onBothPaths(t, func(t *testing.T, c *cluster) {
		n1 := c.open("n1", func(_ *peer.Config, config *rafttransport.Config) {
			config.WaitSynced = func(index uint64) error {
				if index != 11 {
					return errors.New("the disk has failed")
				}
				time.Sleep(time.Second)
				return nil
			}
		})
		n2 := c.open("n2", nil)
		appendEntries := c.path(n1, n2)
		c.follow(n2, acceptAll)
		began := time.Now()
		if _, err := appendEntries(entryAt(11, 1)); err != nil || time.Since(began) != time.Second {
			t.Errorf("acknowledged after %v: %v", time.Since(began), err)
		}
		if _, err := appendEntries(entryAt(12, 1)); err == nil {
			t.Error("an entry that the leader has lost was acknowledged")
		}
		if err := heartbeat(n1); err != nil {
			t.Errorf("a heartbeat waits for the log: %v", err)
		}
	})
}

func TestEntriesThatCouldBlockElectionsWaitForTheirCommit(t *testing.T) {
	configure := func(servers ...raft.Server) func(*raft.AppendEntriesRequest) {
		return func(r *raft.AppendEntriesRequest) {
			r.Entries[0].Type = raft.LogConfiguration
			r.Entries[0].Data = raft.EncodeConfiguration(raft.Configuration{Servers: servers})
		}
	}
	for name, change := range map[string]func(*raft.AppendEntriesRequest){
		"removal":         configure(raft.Server{ID: "n1"}),
		"demotion":        configure(raft.Server{ID: "n1"}, raft.Server{ID: "n2", Suffrage: raft.Nonvoter}),
		"start of a term": func(r *raft.AppendEntriesRequest) { r.PrevLogTerm-- },
	} {
		t.Run(name, func(t *testing.T) {
			onBothPaths(t, func(t *testing.T, c *cluster) {
				var committed atomic.Uint64
				n1 := c.open("n1", func(_ *peer.Config, config *rafttransport.Config) {
					config.Demotes, config.CommitIndex = true, committed.Load
					config.Voters = func() []string { return []string{"n1"} }
					config.ReplicatesTo = func(string, uint64) bool { return true }
				})
				n2 := c.open("n2", nil)
				appendEntries := c.path(n1, n2)
				c.follow(n2, func(*raft.AppendEntriesRequest) bool { return committed.Load() == 11 })
				time.AfterFunc(time.Second, func() { committed.Store(11) })
				request := entryAt(11, 1)
				change(request)
				if answer, err := appendEntries(request); err != nil || !answer.Success {
					t.Errorf("the entry did not arrive after its commit: %v", err)
				}
			})
		})
	}
}

func TestNothingIsSentAfterItsTerm(t *testing.T) {
	onBothPaths(t, func(t *testing.T, c *cluster) {
		n1 := c.open("n1", func(_ *peer.Config, config *rafttransport.Config) {
			config.CurrentTerm = func() uint64 { return 8 }
		})
		n2 := c.open("n2", nil)
		appendEntries := c.path(n1, n2)
		c.follow(n2, acceptAll)
		if _, err := appendEntries(entryAt(11, 1)); err == nil {
			t.Error("an entry of term 7 was sent in term 8")
		}
	})
}

func TestHeartbeatsStopWhileLargePacketsAreLost(t *testing.T) {
	onBothPaths(t, func(t *testing.T, c *cluster) {
		n1, n2 := twoTransports(c, false)
		appendEntries := c.path(n1, n2)
		c.follow(n2, acceptAll)
		c.Network.Lag("n1", "n2", func(bytes int) pipenet.Lag {
			return pipenet.Lag{Delay: time.Duration(bytes/1400) * time.Hour}
		})
		if _, err := appendEntries(entryAt(11, 2000)); err == nil {
			t.Fatal("the large entry has arrived")
		}
		if heartbeat(n1) == nil {
			t.Error("heartbeats continue")
		}
		c.Network.Lag("n1", "n2", nil)
		if err := errors.Join(send(n1, entryAt(11, 2000)), heartbeat(n1)); err != nil {
			t.Errorf("after the repair: %v", err)
		}
	})
}

// The follower's log is empty, and its snapshot ends with entry 10.
func TestEntriesBesideASnapshot(t *testing.T) {
	onBothPaths(t, func(t *testing.T, c *cluster) {
		n1 := c.open("n1", nil)
		n2 := c.open("n2", func(_ *peer.Config, config *rafttransport.Config) {
			config.SnapshotEnd = func() (index, term uint64) { return 10, 7 }
		})
		appendEntries := c.path(n1, n2)
		c.follow(n2, func(r *raft.AppendEntriesRequest) bool {
			accepted := r.PrevLogEntry == 0
			if accepted && len(r.Entries) > 0 && r.Entries[0].Index != 11 {
				t.Errorf("entry %d was stored", r.Entries[0].Index)
			}
			return accepted
		})
		for _, index := range []uint64{5, 11} {
			if answer, err := appendEntries(entryAt(index, 1)); err != nil || !answer.Success {
				t.Errorf("entry %d: %+v, %v", index, answer, err)
			}
		}
		if _, err := appendEntries(entryAt(1, 1)); err != nil {
			t.Error(err)
		}
	})
}
