package cluster

import (
	"context"

	"tally/cluster/internal/status"
	"tally/cluster/internal/writes"
	"tally/counter"
	"tally/fsm"
)

// ProposeAll is like [Node.Propose] for each mutation, in any order. It returns when each has its
// result or its error. A follower forwards the mutations together.
//
// A mutation whose group has a backlog of expired shares is refused instead of repeated, because
// it would delay the results of the others.
func (n *Node) ProposeAll(ctx context.Context, mutations []*counter.Mutation) ([]counter.Result, []*counter.Error) {
	results, errs := make([]counter.Result, len(mutations)), make([]*counter.Error, len(mutations))
	open := make([]openChange, len(mutations))
	for i, m := range mutations {
		open[i] = openChange{
			index:    i,
			Change:   writes.Change{Mutation: m},
			attempts: status.Attempts{Repeatable: m.IdempotencyKey != "", IsFinal: writes.IsFinal},
		}
	}
	for {
		leadershipChange := n.leadership.Change()
		n.proposeAllOnce(ctx, open)
		var repeated []openChange
		for i := range open {
			c := &open[i]
			err, again := c.attempts.Judge(c.Err)
			switch {
			case again && !fsm.IsBacklog(c.Err):
				repeated = append(repeated, *c)
			case again:
				errs[c.index] = c.explain(n.leadership.GiveUp(&c.attempts))
			case err != nil:
				errs[c.index] = c.explain(err)
			default:
				results[c.index] = c.Result
			}
		}
		if open = repeated; len(open) == 0 || n.leadership.Wait(ctx, leadershipChange) != nil {
			break
		}
	}
	for i := range open {
		errs[open[i].index] = open[i].explain(n.leadership.GiveUp(&open[i].attempts))
	}
	return results, errs
}

// openChange is a mutation that has no final result yet.
type openChange struct {
	writes.Change
	index    int // in the caller's list
	attempts status.Attempts
}

// explain returns the error that the caller gets for err.
func (c *openChange) explain(err *counter.Error) *counter.Error {
	if c.Mutation.IdempotencyKey != "" && err.Code == counter.OutcomeUnknown {
		return counter.Errorf(counter.OutcomeUnknown, "the change may have been made, or be made later; repeat it with the same idempotency key until you are told")
	}
	return err
}

// proposeAllOnce is like proposeOnce for each change.
func (n *Node) proposeAllOnce(ctx context.Context, open []openChange) {
	leader := n.raft.LeaderID()
	if leader == "" {
		for i := range open {
			open[i].Err = counter.Errorf(counter.NoLeader, "no leader is known")
		}
		return
	}
	levels := map[fsm.Level]*counter.Error{} // a check can take a round trip
	changes := make([]*writes.Change, 0, len(open))
	for i := range open {
		c := &open[i].Change
		level := fsm.LevelOf(c.Mutation)
		if _, checked := levels[level]; !checked {
			levels[level] = n.checkLevel(ctx, level)
		}
		if c.Err = levels[level]; c.Err != nil {
			continue
		}
		if c.Command, c.Err = encodeMutation(c.Mutation); c.Err == nil {
			changes = append(changes, c)
		}
	}
	switch {
	case len(changes) == 0:
	case leader == n.config.NodeID:
		n.proposer.ProposeAll(ctx, changes)
	default:
		n.proposer.ForwardAll(ctx, leader, changes)
	}
}
