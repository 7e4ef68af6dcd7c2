package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"tally/counter"
)

const (
	// leaderRetry is the longest time that a request waits before it tries the same leader again.
	leaderRetry = 20 * time.Millisecond
	// noLeaderRetry replaces leaderRetry while no leader is known. A new leader wakes all requests
	// anyway, and thousands of polling requests would delay its election.
	noLeaderRetry = 200 * time.Millisecond
)

// leadership makes requests wait for a leader.
type leadership struct {
	raft    *raftNode
	members *members

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at every change
}

func newLeadership(raft *raftNode, members *members) *leadership {
	return &leadership{raft: raft, members: members, changed: make(chan struct{})}
}

// change returns a channel that is closed when another node becomes leader, or when the
// leader becomes ready.
func (l *leadership) change() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

func (l *leadership) notify() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.changed)
	l.changed = make(chan struct{})
}

// errExcluded ends the search for a leader.
var errExcluded = errors.New("the cluster continues without this node")

// wait waits for a leadership change, or until the next attempt is due. It fails when ctx ends. On a
// removed node it fails at once, so that the client has time left for another node.
func (l *leadership) wait(ctx context.Context, change <-chan struct{}) error {
	if l.members.exclusion() != "" {
		return errExcluded
	}
	retry := leaderRetry
	if l.raft.leaderID() == "" {
		retry = noLeaderRetry
	}
	timer := time.NewTimer(retry)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-l.raft.tasks.ctx.Done():
		return l.raft.tasks.ctx.Err()
	case <-change:
	case <-timer.C:
	}
	return nil
}

// leader returns the leader that this node knows, or nil.
func (l *leadership) leader() *counter.Leader {
	id := l.raft.leaderID()
	if id == "" {
		return nil
	}
	return &counter.Leader{ID: id, URL: l.members.url(id)}
}

// noLeader returns the definite error for a request that found no leader before its
// deadline. last is the error of its last attempt.
func (l *leadership) noLeader(last *counter.Error) *counter.Error {
	detail := l.members.missingQuorum()
	if detail == "" {
		detail = last.Detail
	}
	return &counter.Error{Code: counter.NoLeader, Detail: detail, Leader: l.leader(), RetryAfter: time.Second}
}
