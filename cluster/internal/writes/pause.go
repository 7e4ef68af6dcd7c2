package writes

import (
	"context"
	"time"

	"tally/cluster/internal/raftnode"
	"tally/counter"
)

// Pause refuses proposals until resume is called. The refusal is definite, so the node that has
// received a change repeats it, here or on the next leader.
func (q *Proposer) Pause() (resume func()) {
	q.pauses.Add(1)
	return func() { q.pauses.Add(-1) }
}

// WaitAnswered waits until no proposal is in flight. It fails if ctx ends first.
func (q *Proposer) WaitAnswered(ctx context.Context) error {
	for q.Unanswered.Load() > 0 {
		if !raftnode.Sleep(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

func (q *Proposer) checkPause(p *proposal) *counter.Error {
	if q.pauses.Load() == 0 || p.opensTerm {
		return nil
	}
	return counter.Errorf(counter.NotLeader, "leadership is being transferred; try again")
}
