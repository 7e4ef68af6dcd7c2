package cluster

import (
	"context"

	"tally/cluster/internal/writes"
	"tally/counter"
	"tally/fsm"
	"tally/peer"
)

// Propose puts the mutation into the log and returns the result of the state machine. A
// follower sends the encoded command to the leader. Propose repeats attempts until ctx
// ends; see status.Leadership.Retry. After a success, the caller may reuse m.Operations.
//
// Errors are of type *counter.Error. After a definite one, nothing was changed. After
// counter.OutcomeUnknown, the change may have been made or may be made later.
func (n *Node) Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error) {
	hasKey := m.IdempotencyKey != ""
	var result counter.Result
	err := n.leadership.Retry(ctx, hasKey, writes.IsFinal, func() (err *counter.Error) {
		result, err = n.proposeOnce(ctx, m)
		return err
	})
	switch {
	case err == nil:
		return result, nil
	case hasKey && err.Code == counter.OutcomeUnknown:
		err = counter.Errorf(counter.OutcomeUnknown, "the change may have been made, or be made later; repeat the request with the same idempotency key until you are told")
	}
	return counter.Result{}, err
}

// Size estimates for an encoded command and each of its operations. They let most commands be
// encoded with a single allocation.
const (
	commandBytes   = 120
	operationBytes = 40
)

// proposeOnce submits the mutation here or sends it to the leader.
func (n *Node) proposeOnce(ctx context.Context, m *counter.Mutation) (counter.Result, *counter.Error) {
	leader := n.raft.LeaderID()
	if leader == "" {
		return counter.Result{}, counter.Errorf(counter.NoLeader, "no leader is known")
	}
	if err := n.checkLevel(ctx, fsm.LevelOf(m)); err != nil {
		return counter.Result{}, err
	}
	// Encode the command anew for each attempt, because Raft may retain the previous bytes. Encode
	// only once a leader is known, to save memory while many large batches are waiting.
	command, err := encodeMutation(m)
	if err != nil {
		return counter.Result{}, err
	}
	if leader != n.config.NodeID {
		return n.proposer.Forward(ctx, leader, command)
	}
	return n.proposer.ProposeMutation(ctx, command, m)
}

func encodeMutation(m *counter.Mutation) ([]byte, *counter.Error) {
	command := (&fsm.Command{Type: fsm.TypeMutation, Mutation: *m}).Append(make([]byte, 0, commandBytes+operationBytes*len(m.Operations)))
	if len(command) > peer.PayloadBytesMax { // too large to forward or replicate
		return nil, counter.Errorf(counter.BodyTooLarge, "the change has more than %d MiB; send it in several parts", peer.PayloadBytesMax>>20)
	}
	return command, nil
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
