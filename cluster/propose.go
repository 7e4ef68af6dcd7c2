package cluster

import (
	"context"

	"tally/counter"
	"tally/fsm"
	"tally/peer"
)

// Propose puts the mutation into the log and returns the result of the state machine. A
// follower sends the encoded command to the leader. Propose repeats attempts until ctx
// ends; see retry.go.
//
// Errors are of type *counter.Error. After a definite one, nothing was changed. After
// counter.OutcomeUnknown, the change may have been made or may be made later.
func (n *Node) Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error) {
	hasKey := m.IdempotencyKey != ""
	var result counter.Result
	err := n.leadership.retry(ctx, hasKey, isFinal, func() (err *counter.Error) {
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
	leader := n.raft.leaderID()
	if leader == "" {
		return counter.Result{}, counter.Errorf(counter.NoLeader, "no leader is known")
	}
	if err := n.checkLevel(ctx, m); err != nil {
		return counter.Result{}, err
	}
	// Encode the command anew for each attempt, because Raft may retain the previous bytes. Encode
	// only once a leader is known, to save memory while many large batches are waiting.
	command := (&fsm.Command{Type: fsm.TypeMutation, Mutation: *m}).Append(make([]byte, 0, commandBytes+operationBytes*len(m.Operations)))
	if len(command) > peer.PayloadBytesMax { // too large to forward or replicate
		return counter.Result{}, counter.Errorf(counter.BodyTooLarge, "the change has more than %d MiB; send it in several parts", peer.PayloadBytesMax>>20)
	}
	if leader != n.config.NodeID {
		return n.forward(ctx, leader, command)
	}
	applied, err := n.proposer.propose(ctx, &proposal{command: command, mutation: m})
	if err != nil {
		return counter.Result{}, err
	}
	return applied.Result, applied.Err
}

// forward sends the command to the leader. It increments n.forwarded before it checks whether the
// node is closing, so that drain waits for every command that is sent.
func (n *Node) forward(ctx context.Context, leader string, command []byte) (counter.Result, *counter.Error) {
	n.forwarded.Add(1)
	defer n.forwarded.Add(-1)
	if n.proposer.closing.Load() {
		return counter.Result{}, n.proposer.shuttingDown()
	}
	return callLeader(ctx, n.port, leader, methodPropose, command)
}

// handlePropose proposes a command that another node has forwarded. It never forwards the command
// again.
func (n *Node) handlePropose(call *peer.Call) {
	command, err := fsm.DecodeCommand(call.Payload)
	if err != nil {
		call.Reply(appendRefusal(nil, counter.Errorf(counter.InvalidRequest, "the forwarded command cannot be decoded: %v", err)))
		return
	}
	if command.Type != fsm.TypeMutation {
		call.Reply(appendRefusal(nil, counter.Errorf(counter.InvalidRequest, "commands of type %d are not forwarded", command.Type)))
		return
	}
	p := &proposal{command: call.Payload, mutation: &command.Mutation, deadline: call.Deadline}
	p.complete = func(applied *fsm.Applied, err *counter.Error) { call.Reply(appendApplied(nil, applied, err)) }
	if err := n.proposer.submit(p); err != nil {
		call.Reply(appendRefusal(nil, err))
	}
}
