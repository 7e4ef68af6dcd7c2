package rafttransport_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
	"tally/internal/replication/rafttransport"
)

// A follower acknowledges entries within its snapshot without storing them. If it did so for later
// entries too, the leader would count copies that do not exist.
func TestSnapshotVouchesOnlyForItsEntries(t *testing.T) {
	const first, snapshotEnd = 18, 20
	for last, want := range map[uint64]bool{snapshotEnd - 1: true, snapshotEnd + 1: false} {
		onBothPaths(t, func(t *testing.T, c *cluster) {
			follower := c.open("n2", func(_ *peer.Config, config *rafttransport.Config) {
				config.SnapshotEnd = func() (index, term uint64) { return snapshotEnd, 7 }
			})
			replicate := c.path(c.open("n1", nil), follower)
			storesNothing := func(r *raft.AppendEntriesRequest) bool { return lastIndex(r) == 0 }
			c.follow(follower, storesNothing)

			request := entryAt(first, 1)
			for lastIndex(request) < last {
				request.Entries = append(request.Entries, &raft.Log{Index: lastIndex(request) + 1, Term: 7})
			}
			if reply, err := replicate(request); err != nil || reply.Success != want {
				t.Errorf("entries %d to %d got %+v, %v; want success: %t", first, last, reply, err, want)
			}
		})
	}
}

// The pipeline reads a backlog itself, so it must hold back those entries like the ones from Raft.
func TestBacklogHoldsBackAnUncommittedRemoval(t *testing.T) {
	withPipelines(t, func(t *testing.T, c *cluster) {
		others := raft.Configuration{Servers: []raft.Server{{ID: "n1"}, {ID: "n3"}}}
		removal := &raft.Log{Index: 12, Term: 7, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(others)}
		var commitIndex, received atomic.Uint64
		leader := c.open("n1", func(_ *peer.Config, config *rafttransport.Config) {
			config.CommitIndex = commitIndex.Load
			config.ReplicatesTo = func(string, uint64) bool { return true }
			config.Backlog = func(sent []*raft.Log) []*raft.Log {
				if slices.Contains(sent, removal) {
					return nil
				}
				return []*raft.Log{removal}
			}
		})
		follower := c.open("n2", nil)
		pipeline := c.pipeline(leader, follower)
		c.follow(follower, func(r *raft.AppendEntriesRequest) bool {
			received.Store(lastIndex(r))
			return true
		})
		sent := make(chan error)
		go func() {
			_, err := pipeline.AppendEntries(entryAt(11, 1), nil)
			sent <- err
		}()

		time.Sleep(time.Second)
		if got := received.Load(); got != 11 {
			t.Errorf("before the commit, the follower has entries up to %d, want 11", got)
		}
		commitIndex.Store(removal.Index)
		err := <-sent
		synctest.Wait()
		if got := received.Load(); err != nil || got != removal.Index {
			t.Errorf("after the commit, the follower has entries up to %d, %v; want the removal", got, err)
		}
	})
}

// A pipeline never dials, so the later ones work only on the connection of the first.
func TestPipelinesReuseTheConnection(t *testing.T) {
	withPipelines(t, func(t *testing.T, c *cluster) {
		n1, n2 := twoTransports(c, false)
		pipeline := c.pipeline(n1, n2)
		c.follow(n2, acceptAll)
		for index := uint64(11); index <= 13; index++ {
			_ = pipeline.Close()
			var err error
			if pipeline, err = n1.AppendEntriesPipeline("n2", "n2:9101"); err != nil {
				t.Fatalf("no pipeline for entry %d: %v", index, err)
			}
			mustAppend(t, pipeline, entryAt(index, 1))
			if reply := (<-pipeline.Consumer()).Response(); !reply.Success {
				t.Errorf("entry %d got %+v", index, reply)
			}
		}
		_ = pipeline.Close()
	})
}
