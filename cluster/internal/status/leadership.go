package status

import (
	"context"
	"errors"
	"sync"
	"time"

	"tally/cluster/internal/raftnode"
	"tally/counter"
	"tally/fsm"
)

// LeaderRetry is the longest time that a request waits before it tries the same leader again.
const LeaderRetry = 20 * time.Millisecond

// Leadership makes requests wait for a leader.
type Leadership struct {
	raft    *raftnode.Node
	members *Members
	hang    *Hang

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at every change
}

func NewLeadership(raft *raftnode.Node, members *Members, hang *Hang) *Leadership {
	return &Leadership{raft: raft, members: members, hang: hang, changed: make(chan struct{})}
}

// Change returns a channel that is closed when another node becomes leader, when the
// leader becomes ready, or when this node is excluded.
func (l *Leadership) Change() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

func (l *Leadership) Notify() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.changed)
	l.changed = make(chan struct{})
}

// errExcluded ends the search for a leader.
var errExcluded = errors.New("the cluster continues without this node")

// Wait waits for a leadership change, or until the next attempt is due. It fails when ctx ends. On a
// node that is removed or hung, or that refuses clients after a restore, it fails at once, so that
// the client has time left for another node.
func (l *Leadership) Wait(ctx context.Context, change <-chan struct{}) error {
	if l.members.Exclusion() != "" || l.members.Life.Load().Refusal() != "" {
		return errExcluded
	}
	var retry <-chan time.Time // without a leader, only a change can help
	if l.raft.LeaderID() != "" {
		retry = time.After(LeaderRetry)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-l.raft.Tasks.Ctx.Done():
		return l.raft.Tasks.Ctx.Err()
	case <-l.hang.Working().Done():
		return errExcluded
	case <-change:
	case <-retry:
	}
	return nil
}

// Leader returns the leader that this node knows, or nil.
func (l *Leadership) Leader() *counter.Leader {
	id := l.raft.LeaderID()
	if id == "" {
		return nil
	}
	return &counter.Leader{ID: id, URL: l.members.URL(id)}
}

// NoLeader returns the definite error for a request that found no leader before its
// deadline. last is the error of its last attempt.
func (l *Leadership) NoLeader(last *counter.Error) *counter.Error {
	if refusal := l.hang.Refusal(); refusal != nil {
		return refusal
	}
	_, detail := l.members.MissingQuorum()
	if detail == "" {
		detail = last.Detail
	}
	refusal := &counter.Error{Code: counter.NoLeader, Detail: detail, RetryAfter: time.Second}
	if !l.members.Life.Load().Refuses() { // otherwise the leader refuses clients too
		refusal.Leader = l.Leader()
	}
	return refusal
}

// Retry repeats a request until it succeeds, is refused, or ctx ends. A definite refusal does not
// end the retries if another leader may accept the request.
//
// After an attempt with an unknown outcome, Retry continues only if repeatable is true. If a later
// attempt is refused, Retry still reports an unknown outcome, unless isFinal says that the refusal
// applies to all attempts.
func (l *Leadership) Retry(ctx context.Context, repeatable bool, isFinal func(*counter.Error) bool, attempt func() *counter.Error) *counter.Error {
	attempts := Attempts{Repeatable: repeatable, IsFinal: isFinal}
	l.Repeat(ctx, func() bool { return attempts.Judge(attempt()) })
	return l.Outcome(&attempts)
}

// Repeat calls round until it reports false or Wait fails.
func (l *Leadership) Repeat(ctx context.Context, round func() (again bool)) {
	for {
		change := l.Change()
		if !round() || l.Wait(ctx, change) != nil {
			return
		}
	}
}

// Attempts is what Retry remembers of one request.
type Attempts struct {
	Repeatable bool
	IsFinal    func(*counter.Error) bool

	last    *counter.Error
	unknown *counter.Error // error of an earlier attempt that may have succeeded
}

// Judge records the error of an attempt, and reports whether another attempt should follow.
func (a *Attempts) Judge(err *counter.Error) (again bool) {
	a.last = err
	if err != nil && !err.Definite() && a.Repeatable {
		a.unknown = err
		return true
	}
	return err != nil && worthRetrying(err)
}

// Outcome returns the error of a request that gets no further attempt, or nil if it has succeeded.
func (l *Leadership) Outcome(a *Attempts) *counter.Error {
	switch {
	case a.last == nil:
		return nil
	case a.unknown != nil && (worthRetrying(a.last) || !a.IsFinal(a.last)):
		return a.unknown
	case worthRetrying(a.last) && !fsm.IsBacklog(a.last):
		return l.NoLeader(a.last)
	}
	return a.last
}

// worthRetrying reports whether the error is definite and another leader, or the same one a
// moment later, may accept the request.
func worthRetrying(err *counter.Error) bool {
	return err.Code == counter.NotLeader || err.Code == counter.NoLeader || fsm.IsBacklog(err)
}
