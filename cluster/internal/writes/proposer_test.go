package writes

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
)

// TestDrainSeesEveryAcceptedProposal: a node that stops sets closing and then counts the unanswered
// proposals. A proposal that arrives at that moment must be counted or refused.
func TestDrainSeesEveryAcceptedProposal(t *testing.T) {
	increase := counter.Operation{Kind: counter.Increase, Group: "g", Counters: []counter.Counter{{Key: "k", Value: 1}}}
	large := &counter.Mutation{Batch: true, Operations: slices.Repeat([]counter.Operation{increase}, 1000)} // slow to check
	for range 200 {
		q := New(Config{ProposalsMax: 1, Hang: status.NewHang("n1"), Raft: &raftnode.Node{ID: "n1"}})
		var refusal *counter.Error
		var counted int64
		var both sync.WaitGroup
		both.Go(func() {
			q.Closing.Store(true)
			counted = q.Unanswered.Load()
		})
		both.Go(func() { refusal = q.accept(&proposal{mutation: large}) })
		both.Wait()
		if refusal == nil && counted == 0 || refusal != nil && refusal.Code != counter.ShuttingDown {
			t.Fatalf("the node counted %d proposals, and the refusal is %v", counted, refusal)
		}
	}
}

func TestErrorOfAWaitingWriteNamesAHang(t *testing.T) {
	for state, want := range map[int32]counter.Code{proposalQueued: counter.Overloaded, proposalTaken: counter.OutcomeUnknown} {
		for _, hangs := range []bool{false, true} {
			hang := status.NewHang("n1")
			if hangs {
				hang.Begin()
			}
			var p proposal
			p.state.Store(state)
			_, err := New(Config{ProposalsMax: 1, Hang: hang, Raft: &raftnode.Node{ID: "n1"}}).outcome(&p)
			if err.Code != want || strings.Contains(err.Detail, "the disk of n1 hangs") != hangs {
				t.Errorf("state %d, hangs %v: got %v, want %s", state, hangs, err, want)
			}
		}
	}
}

func TestOnlyTheStateMachineGivesFinalErrors(t *testing.T) {
	for _, test := range []struct {
		err  counter.Error
		want bool
	}{
		{counter.Error{Code: counter.OutOfRange, Revision: 7}, true},
		{counter.Error{Code: counter.RevisionMismatch, Revision: 7}, true},
		{counter.Error{Code: counter.IdempotencyKeyReused, Revision: 7}, true},
		{counter.Error{Code: counter.IdempotencyKeyExpired, Revision: 7}, false},
		{counter.Error{Code: counter.NoLeader}, false},
		{counter.Error{Code: counter.Overloaded}, false},
		{counter.Error{Code: counter.InvalidRequest}, false},
	} {
		if got := IsFinal(&test.err); got != test.want {
			t.Errorf("%s is final: %v, want %v", test.err.Code, got, test.want)
		}
	}
}
