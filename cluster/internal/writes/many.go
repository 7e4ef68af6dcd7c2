package writes

import (
	"context"
	"sync"

	"tally/cluster/internal/message"
	"tally/counter"
	"tally/fsm"
)

// A Change is one of many mutations that are proposed together, with the result of its last attempt.
type Change struct {
	Mutation *counter.Mutation
	Command  []byte // encoded form of Mutation
	Result   counter.Result
	Err      *counter.Error
}

// ProposeAll is like ProposeMutation for each change. It waits for all of them at once.
func (q *Proposer) ProposeAll(ctx context.Context, changes []*Change) {
	deadline, _ := ctx.Deadline()
	answers := &answers{list: make([]answer, len(changes)), missing: len(changes), complete: make(chan struct{})}
	proposals := make([]proposal, len(changes))
	for i, change := range changes {
		p := &proposals[i]
		p.command, p.mutation, p.deadline = change.Command, change.Mutation, deadline
		p.complete = func(applied *fsm.Applied, err *counter.Error) { answers.set(i, answer{applied, err}) }
		if err := q.submit(p); err != nil {
			p.complete(nil, err)
		}
	}
	select {
	case <-answers.complete:
	case <-ctx.Done():
	case <-q.Raft.Stopped:
	}
	answers.mu.Lock()
	defer answers.mu.Unlock()
	for i, change := range changes {
		switch a := answers.list[i]; {
		case a.err != nil:
			change.Err = a.err
		case a.applied != nil:
			change.Result, change.Err = a.applied.Result, a.applied.Err
		case proposals[i].abandon():
			change.Err = errNotProposed()
		default:
			change.Err = errNotCommitted()
		}
	}
}

// answers collects the answers to many proposals, so that their caller wakes only once.
type answers struct {
	complete chan struct{} // closed when none is missing

	mu      sync.Mutex
	list    []answer
	missing int
}

func (a *answers) set(index int, one answer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.list[index] = one
	if a.missing--; a.missing == 0 {
		close(a.complete)
	}
}

// ForwardAll is like Forward for each change. The commands are sent together.
func (q *Proposer) ForwardAll(ctx context.Context, leader string, changes []*Change) {
	q.Forwarded.Add(int64(len(changes)))
	defer q.Forwarded.Add(-int64(len(changes)))
	if q.Closing.Load() {
		for _, change := range changes {
			change.Err = q.shuttingDown()
		}
		return
	}
	commands := make([][]byte, len(changes))
	for i, change := range changes {
		commands[i] = change.Command
	}
	replies, errs := q.Port.CallAll(ctx, leader, message.MethodPropose, commands)
	for i, change := range changes {
		change.Result, change.Err = message.LeaderResult(leader, replies[i], errs[i])
	}
}
