package raftnode

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"tally/counter"
)

// Clients base their retries on the difference between definite and indefinite. So this
// table repeats, from the library's source, what each error means.
func TestOutcomeOfRaftErrors(t *testing.T) {
	for _, test := range []struct {
		err  error
		want counter.Code
	}{
		{raft.ErrNotLeader, counter.NotLeader},
		{raft.ErrLeadershipTransferInProgress, counter.NotLeader},
		{raft.ErrEnqueueTimeout, counter.Overloaded},
		{raft.ErrLeadershipLost, counter.OutcomeUnknown},
		{raft.ErrAbortedByRestore, counter.OutcomeUnknown},
		{raft.ErrRaftShutdown, counter.OutcomeUnknown},
		{fmt.Errorf("append: %w", raft.ErrLeadershipLost), counter.OutcomeUnknown},
		{errors.New("bolt: no space left on device"), counter.OutcomeUnknown},
	} {
		t.Run(test.err.Error(), func(t *testing.T) {
			got := Outcome(test.err)
			if got.Code != test.want {
				t.Errorf("code %s, want %s", got.Code, test.want)
			}
			if got.Definite() != (test.want != counter.OutcomeUnknown) {
				t.Errorf("definite %v", got.Definite())
			}
		})
	}
}

func newRaft(t *testing.T) *raft.Raft {
	store := raft.NewInmemStore()
	_, transport := raft.NewInmemTransport("n1")
	config := raft.DefaultConfig()
	config.LocalID = "n1"
	config.BatchApplyCh = true
	config.LogLevel = "OFF"
	r, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Shutdown().Error() })
	return r
}

// The library never answers a proposal that is still queued when it shuts down
// (hashicorp/raft#498). Without FailAtShutdown this test never ends.
func TestUnansweredProposalFailsAtShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRaft(t)
		if err := r.Shutdown().Error(); err != nil {
			t.Fatal(err)
		}
		// The queue has room and shutdownCh is closed, so the library chooses at random.
		// Repeat until a proposal is queued.
		for {
			future := r.Apply([]byte("late"), 0)
			stopped := make(chan struct{})
			if !FailAtShutdown(future, stopped) {
				continue // the library answered with ErrRaftShutdown at once
			}
			close(stopped)
			if err := future.Error(); !errors.Is(err, raft.ErrRaftShutdown) {
				t.Errorf("error %v, want ErrRaftShutdown", err)
			}
			return
		}
	})
}

func TestAnsweredFutureKeepsItsError(t *testing.T) {
	r := newRaft(t) // without a configuration it cannot lead
	future := r.Apply([]byte("x"), 0)
	FailAtShutdown(future, make(chan struct{}))
	if err := future.Error(); !errors.Is(err, raft.ErrNotLeader) {
		t.Errorf("error %v, want ErrNotLeader", err)
	}
}

func TestTransferGuard(t *testing.T) {
	transferring, fine := raft.ErrLeadershipTransferInProgress, error(nil)
	type answer struct {
		at  time.Duration
		err error
		// begins means that another transfer starts just before this answer.
		begins bool
	}
	// refusals returns one refusal for each second from first to last.
	refusals := func(first, last time.Duration) (answers []answer) {
		for at := first; at <= last; at += time.Second {
			answers = append(answers, answer{at, transferring, false})
		}
		return answers
	}
	for _, test := range []struct {
		name    string
		answers []answer
		want    bool // for the last answer
	}{
		{"no refusal", []answer{{0, fine, false}, {time.Hour, fine, false}}, false},
		{"one refusal", []answer{{0, transferring, false}}, false},
		{"a transfer that takes its time", refusals(0, 3*time.Second), false},
		{"a flag that stays", refusals(0, 4*time.Second), true},
		{"a pause during a transfer", []answer{{0, transferring, false}, {time.Hour, transferring, false}}, false},
		{"two transfers apart", append(refusals(0, 3*time.Second), answer{3 * time.Second, fine, false}, answer{4 * time.Second, transferring, false}), false},
		{"leadership lost in between", append(refusals(0, 3*time.Second), answer{3 * time.Second, raft.ErrNotLeader, false}, answer{4 * time.Second, transferring, false}), false},
		{"two transfers apart and nobody between", append(refusals(0, 3*time.Second), answer{time.Hour, transferring, true}), false},
		{"a flag that stays after the second", append([]answer{{0, transferring, false}, {time.Hour, transferring, true}}, refusals(time.Hour, time.Hour+4*time.Second)...), true},
	} {
		t.Run(test.name, func(t *testing.T) {
			guard := TransferGuard{longest: 3 * time.Second}
			start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
			stuck := false
			for _, a := range test.answers {
				if a.begins {
					guard.Begin(start.Add(a.at))
				}
				stuck = guard.Stuck(a.err, start.Add(a.at))
			}
			if stuck != test.want {
				t.Errorf("stuck %v, want %v", stuck, test.want)
			}
		})
	}
}
