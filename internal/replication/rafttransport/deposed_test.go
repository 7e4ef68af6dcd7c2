package rafttransport_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
	"tally/internal/replication/rafttransport"
)

// slowRead delays the result of one read until resume is closed.
type slowRead struct {
	*raft.InmemStore
	index          atomic.Uint64
	paused, resume chan struct{}
}

func (s *slowRead) GetLog(index uint64, entry *raft.Log) error {
	err := s.InmemStore.GetLog(index, entry)
	if s.index.CompareAndSwap(index, 0) {
		close(s.paused)
		<-s.resume
	}
	return err
}

// n1 reads entries 2 and 3 for n2. Between the two reads, n3 deposes n1 and replaces both entries.
// If n2 stored the mixture, n3 would find that entry 3 matches, and never replace entry 2.
func TestDeposedLeaderDoesNotMixTwoLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		c := newCluster(t)
		var leader atomic.Pointer[raft.Raft]
		n1 := c.open("n1", func(_ *peer.Config, config *rafttransport.Config) {
			config.CurrentTerm = func() uint64 { return leader.Load().CurrentTerm() }
		})
		n2, n3 := c.open("n2", nil), c.open("n3", nil)

		store := &slowRead{InmemStore: raft.NewInmemStore(), paused: make(chan struct{}), resume: make(chan struct{})}
		members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1:9101"}, {ID: "n2", Address: "n2:9101"}}}
		must(store.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)}))
		must(store.StoreLog(&raft.Log{Index: 2, Term: 2}))
		must(store.SetUint64([]byte("CurrentTerm"), 3))
		config := raft.DefaultConfig()
		config.LocalID, config.Logger, config.PreVoteDisabled = "n1", hclog.NewNullLogger(), true
		node, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), n1)
		must(err)
		leader.Store(node)
		defer func() { _ = node.Shutdown().Error() }()

		vote := <-n2.Consumer()
		vote.Respond(&raft.RequestVoteResponse{Term: 4, Granted: true}, nil)
		first := <-n2.Consumer()
		store.index.Store(2)
		first.Respond(&raft.AppendEntriesResponse{Term: 4, LastLog: 1, NoRetryBackoff: true}, nil)
		<-store.paused
		must(n3.AppendEntries("n1", "n1:9101", &raft.AppendEntriesRequest{
			RPCHeader: header("n3"), Term: 5, PrevLogEntry: 1, PrevLogTerm: 1,
			Entries: []*raft.Log{{Index: 2, Term: 3}, {Index: 3, Term: 3}},
		}, &raft.AppendEntriesResponse{}))
		close(store.resume)

		synctest.Wait()
		select {
		case rpc := <-n2.Consumer():
			for _, e := range rpc.Command.(*raft.AppendEntriesRequest).Entries {
				t.Errorf("n2 received entry %d of term %d", e.Index, e.Term)
			}
		default:
		}
	})
}
