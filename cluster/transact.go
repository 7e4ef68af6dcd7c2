package cluster

import (
	"context"

	"tally/cluster/internal/writes"
	"tally/counter"
	"tally/fsm"
	"tally/internal/state/draft"
)

// Interpret sets the interpreter for the transactions that this node runs as leader. Until then it
// refuses them.
func (n *Node) Interpret(interpreter draft.Interpreter) { n.runner.Interpreter.Store(&interpreter) }

// CanTransact reports whether the cluster's level is known to allow transactions. It returns
// upgrade_needed only after a leader has confirmed a lower level, because this node may be behind. If
// stale is set, the lack of that confirmation is no error, and only a ready node waits for it.
func (n *Node) CanTransact(ctx context.Context, stale bool) (bool, error) {
	if !stale || n.caughtUp.Load() {
		if err := n.checkLevel(ctx, fsm.DecisionLevel); err != nil && (!stale || err.Code == counter.UpgradeNeeded) {
			return false, err
		}
	}
	active, _ := n.machine.ActiveLevel()
	return active >= fsm.DecisionLevel, nil
}

// Transact runs a transaction on the leader, and returns the reply of its program. CanTransact must
// have reported true. Attempts and errors are as for Propose.
func (n *Node) Transact(ctx context.Context, t *draft.Transaction) ([]byte, error) {
	var reply []byte
	err := n.leadership.Retry(ctx, t.IdempotencyKey != "", writes.IsFinal, func() (err *counter.Error) {
		if refusal := n.membership.Refuse(); refusal != nil {
			return refusal
		}
		switch leader := n.leaderFor(ctx); leader {
		case "":
			err = errNoLeader()
		case n.config.NodeID:
			reply, err = n.runner.Run(ctx, t)
		default:
			reply, err = n.runner.Forward(ctx, leader, t)
		}
		if err != nil && err.Code == counter.OutcomeUnknown && t.ReadOnly {
			return counter.Errorf(counter.NoLeader, "no leader confirmed the read")
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return reply, nil
}

// CountKeys returns the number of groups in each database of Redis. The read is linearizable unless
// stale is set.
func (n *Node) CountKeys(ctx context.Context, stale bool) ([counter.RedisDatabases]counter.KeyCount, error) {
	if _, err := n.admitRead(ctx, counter.Caller{}, stale); err != nil {
		return [counter.RedisDatabases]counter.KeyCount{}, err
	}
	return n.machine.CountKeys(), nil
}
