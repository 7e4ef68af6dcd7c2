package cluster

import (
	"cmp"
	"context"
	"slices"

	"tally/cluster/internal/status"
	"tally/cluster/internal/writes"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/peer"
	"tally/internal/system/hangup"
)

// Propose puts the mutation into the log and returns the result of the state machine. A
// follower sends the encoded command to the leader. Propose repeats attempts until ctx
// ends; see status.Leadership.Retry. After a success, the caller may reuse m.Operations.
//
// Errors are of type *counter.Error. After a definite one, nothing was changed. After
// counter.OutcomeUnknown, the change may have been made or may be made later.
func (n *Node) Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error) {
	results, errs := n.ProposeAll(ctx, []*counter.Mutation{m})
	if errs[0] != nil {
		return counter.Result{}, errs[0]
	}
	return results[0], nil
}

// ProposeAll is like [Node.Propose] for each mutation, in any order. It returns when each has its
// result or its error. A follower forwards the mutations together.
//
// If there are several, one whose group has a backlog of expired shares is refused instead of
// repeated, because it would delay the results of the others.
func (n *Node) ProposeAll(ctx context.Context, mutations []*counter.Mutation) ([]counter.Result, []*counter.Error) {
	return n.proposeAll(ctx, mutations, len(mutations) == 1)
}

// TryProposeAll is like [Node.ProposeAll], but never waits for a backlog of expired shares, even for a
// single mutation. backlog reports whether a mutation was refused for that reason.
func (n *Node) TryProposeAll(ctx context.Context, mutations []*counter.Mutation) (_ []counter.Result, _ []*counter.Error, backlog bool) {
	results, errs := n.proposeAll(ctx, mutations, false)
	return results, errs, slices.ContainsFunc(errs, func(err *counter.Error) bool { return err != nil && fsm.IsBacklog(err) })
}

func (n *Node) proposeAll(ctx context.Context, mutations []*counter.Mutation, awaitsBacklog bool) ([]counter.Result, []*counter.Error) {
	changes := make([]change, len(mutations))
	for i, m := range mutations {
		changes[i].Mutation = m
		changes[i].attempts = status.Attempts{Repeatable: m.IdempotencyKey != "", IsFinal: writes.IsFinal}
	}
	n.leadership.Repeat(ctx, func() (again bool) {
		n.attempt(ctx, changes)
		for i := range changes {
			if c := &changes[i]; !c.settled {
				repeat := c.attempts.Judge(c.Err)
				c.settled = !repeat || !awaitsBacklog && fsm.IsBacklog(c.Err)
				again = again || !c.settled
			}
		}
		return again
	})
	results, errs := make([]counter.Result, len(changes)), make([]*counter.Error, len(changes))
	for i := range changes {
		c := &changes[i]
		switch err := n.leadership.Outcome(&c.attempts); {
		case err == nil:
			results[i] = *c.Result
		case c.attempts.Repeatable && err.Code == counter.OutcomeUnknown:
			errs[i] = counter.Errorf(counter.OutcomeUnknown, "the change may have been applied, or may still be; soon repeat the request with the same idempotency key to get its result: it is applied at most once while the cluster remembers the key")
		default:
			errs[i] = err
		}
	}
	return results, errs
}

// change is a mutation with its attempts.
type change struct {
	writes.Change
	attempts status.Attempts
	settled  bool // it gets no further attempt
}

// attempt makes one attempt for each change that is not settled.
func (n *Node) attempt(ctx context.Context, changes []change) {
	leader, refusal := n.leaderFor(ctx), n.membership.Refuse()
	levels := map[fsm.Level]*counter.Error{} // a check can take a round trip
	accepted := make([]*writes.Change, 0, len(changes))
	for i := range changes {
		switch c := &changes[i]; {
		case c.settled:
		case refusal != nil:
			c.Err = refusal
		case leader == "":
			c.Err = errNoLeader()
		default:
			level := fsm.LevelOf(c.Mutation)
			if _, checked := levels[level]; !checked {
				levels[level] = n.checkLevel(ctx, level)
			}
			if c.Err = levels[level]; c.Err == nil {
				accepted = append(accepted, &c.Change)
			}
		}
	}
	// Encode anew for each attempt, because Raft may retain the previous bytes. Encode only once a
	// leader is known, to save memory while many large batches are waiting.
	n.proposer.Propose(ctx, leader, encode(accepted))
}

// leaderFor returns the leader to which a write goes next, or "" if there is none. There is none for a
// write whose client has hung up, and ctx then ends.
func (n *Node) leaderFor(ctx context.Context) string {
	leader := n.raft.LeaderID()
	if hangup.Abandoned(ctx) {
		return ""
	}
	return leader
}

// LeaderChange returns a channel that is closed when this node loses its leader or finds one.
func (n *Node) LeaderChange() <-chan struct{} { return n.leadership.Change() }

// refuseMutations returns why this node, as the leader, accepts no mutation, or nil.
func (n *Node) refuseMutations() *counter.Error {
	return cmp.Or(n.membership.Refuse(), n.disk.Refuse())
}

func errNoLeader() *counter.Error {
	return counter.Errorf(counter.NoLeader, "no leader is known; try again, and if this lasts, check that a majority of the nodes is running")
}

// encode sets the commands of the changes. It refuses those that are too large to forward or
// replicate, and returns the others.
func encode(changes []*writes.Change) []*writes.Change {
	const headBytes, operationBytes = 24, 40 // estimates, so that most lists need one allocation
	size := 0
	for _, c := range changes {
		m := c.Mutation
		size += headBytes + len(m.User) + len(m.RequestID) + len(m.IdempotencyKey) + operationBytes*len(m.Operations)
	}
	room := make([]byte, 0, size)
	for _, c := range changes {
		command := (&fsm.Command{Type: fsm.TypeMutation, Mutation: *c.Mutation}).Append(room)
		c.Command, room = slices.Clip(command), command[len(command):]
		if len(command) > peer.PayloadBytesMax {
			c.Err = counter.Errorf(counter.BodyTooLarge, "the change has more than %d MiB; send it in several parts", peer.PayloadBytesMax>>20)
		}
	}
	return slices.DeleteFunc(changes, func(c *writes.Change) bool { return c.Err != nil })
}

// checkLevel refuses a command that needs a higher level than the active one. Older builds cannot
// apply it, so it must not get into the log. A level that this node has applied is committed, so no
// leader has to check the command again.
func (n *Node) checkLevel(ctx context.Context, needed fsm.Level) *counter.Error {
	if active, _ := n.machine.ActiveLevel(); needed <= active {
		return nil
	}
	if _, err := n.readIndexes.WaitLinearizable(ctx, counter.Caller{}); err != nil { // this node may be behind
		return err
	}
	active, _ := n.machine.ActiveLevel()
	if needed <= active {
		return nil
	}
	return counter.Errorf(counter.UpgradeNeeded, "this needs cluster level %d, and the cluster uses level %d; nothing was changed; upgrade all nodes, then run: tally cluster level raise", needed, active)
}
