package writes

import (
	"context"
	"sync/atomic"

	"tally/cluster/internal/message"
	"tally/counter"
	"tally/fsm"
	"tally/internal/overload/admission"
	"tally/internal/replication/peer"
)

// A Change is a command, with the outcome of its last attempt.
type Change struct {
	Command  []byte
	Mutation *counter.Mutation // decoded form of Command; nil for other commands
	Result   *counter.Result   // valid if Err is nil
	Err      *counter.Error
}

// Propose makes one attempt for each change, here or by forwarding it to the leader.
func (q *Proposer) Propose(ctx context.Context, leader string, changes []*Change) {
	if len(changes) == 0 {
		return
	}
	if leader != q.Raft.ID {
		q.forward(ctx, leader, changes)
		return
	}
	proposals := make([]proposal, len(changes))
	for i, c := range changes {
		proposals[i].command, proposals[i].mutation = c.Command, c.Mutation
	}
	q.await(ctx, q.start(ctx, proposals))
	admission.Resume(ctx)
	for i, c := range changes {
		c.Result, c.Err = q.outcome(&proposals[i])
	}
}

// ProposeCommand proposes an internal command, as opposed to a client's mutation. It fails on a
// follower.
func (q *Proposer) ProposeCommand(ctx context.Context, command *fsm.Command, opensTerm bool) *counter.Error {
	one := []proposal{{command: command.Append(nil), opensTerm: opensTerm}}
	q.await(ctx, q.start(ctx, one))
	_, err := q.outcome(&one[0])
	return err
}

// ProposeCopies is like ProposeCommand for several copies of a command. It returns the error of the first.
// The commands advance log time no further than stampMaxMs, unless that is 0.
func (q *Proposer) ProposeCopies(ctx context.Context, command *fsm.Command, count int, stampMaxMs int64) *counter.Error {
	copies := make([]proposal, count)
	for i := range copies {
		copies[i].command = command.Append(nil) // each gets its own timestamp
		copies[i].stampMaxMs = stampMaxMs
	}
	q.await(ctx, q.start(ctx, copies))
	_, err := q.outcome(&copies[0])
	return err
}

// Begin proposes command, the encoded form of m, on this node. It returns once the command has its
// place in the order of proposals. Unless it fails, the caller must call wait.
func (q *Proposer) Begin(ctx context.Context, command []byte, m *counter.Mutation) (wait func() (*counter.Result, *counter.Error), _ *counter.Error) {
	one := []proposal{{command: command, mutation: m}}
	completed := q.start(ctx, one)
	if p := &one[0]; p.state.Load() == proposalCompleted && p.err != nil {
		return nil, p.err
	}
	return func() (*counter.Result, *counter.Error) {
		q.await(ctx, completed)
		return q.outcome(&one[0])
	}, nil
}

// start submits proposals. The channel is closed when all are completed, so the caller wakes once.
func (q *Proposer) start(ctx context.Context, proposals []proposal) <-chan struct{} {
	completed := make(chan struct{})
	var count atomic.Int64
	done := func(*proposal) {
		if count.Add(1) == int64(len(proposals)) {
			close(completed)
		}
	}
	deadline, _ := ctx.Deadline()
	for i := range proposals {
		proposals[i].deadline, proposals[i].done = deadline, done
	}
	q.submit(proposals)
	return completed
}

func (q *Proposer) await(ctx context.Context, completed <-chan struct{}) {
	select {
	case <-completed:
	case <-ctx.Done():
	case <-q.Hang.Working().Done():
	case <-q.Raft.Stopped:
	}
}

// outcome collects p after await. If the disk hangs, the error says so instead of blaming the deadline.
// Its code stays the same.
func (q *Proposer) outcome(p *proposal) (*counter.Result, *counter.Error) {
	result, err := p.collect()
	switch {
	case err == nil || q.Hang.Working().Err() == nil:
	case err.Code == counter.OutcomeUnknown:
		err = q.errUnknownInHang()
	case p.state.Load() == proposalAbandoned:
		err = errBusy("the disk of %s hangs; try again", q.Raft.ID)
	}
	return result, err
}

func (q *Proposer) errUnknownInHang() *counter.Error {
	return counter.Errorf(counter.OutcomeUnknown, "the disk of %s hangs, and the change may still be committed; read before you repeat it", q.Raft.ID)
}

// forward sends the commands to the leader together.
func (q *Proposer) forward(ctx context.Context, leader string, changes []*Change) {
	if err := q.BeginForwarding(len(changes)); err != nil {
		for _, c := range changes {
			c.Err = err
		}
		return
	}
	defer q.EndForwarding(len(changes))
	commands, results := make([][]byte, len(changes)), make([]counter.Result, len(changes))
	for i, c := range changes {
		commands[i], c.Result = c.Command, &results[i]
	}
	replies, errs := q.Port.CallAll(ctx, leader, message.MethodPropose, commands)
	admission.Resume(ctx)
	for i, c := range changes {
		*c.Result, c.Err = message.LeaderResult(leader, replies[i], errs[i])
	}
}

// BeginForwarding counts changes that are about to be sent to the leader, or refuses them. It counts
// before it checks Closing, so that drain waits for every change that is sent.
func (q *Proposer) BeginForwarding(count int) *counter.Error {
	q.Forwarded.Add(int64(count))
	if q.Closing.Load() {
		q.EndForwarding(count)
		return q.shuttingDown()
	}
	return nil
}

// EndForwarding must follow each BeginForwarding that has succeeded.
func (q *Proposer) EndForwarding(count int) { q.Forwarded.Add(-int64(count)) }

// HandlePropose proposes a command that another node has forwarded. It never forwards the command
// again.
func (q *Proposer) HandlePropose(call *peer.Call) {
	command, err := fsm.DecodeCommand(call.Payload)
	if err != nil {
		call.Reply(message.AppendRefusal(nil, counter.Errorf(counter.InvalidRequest, "the forwarded command cannot be decoded: %v", err)))
		return
	}
	if command.Type != fsm.TypeMutation && command.Type != fsm.TypeRanking {
		call.Reply(message.AppendRefusal(nil, counter.Errorf(counter.InvalidRequest, "commands of type %d are not forwarded", command.Type)))
		return
	}
	one := []proposal{{command: call.Payload, deadline: call.Deadline}}
	p := &one[0]
	if command.Type == fsm.TypeMutation {
		p.mutation = &command.Mutation
	}
	stop := context.AfterFunc(q.Hang.Working(), func() { q.releaseCaller(call, p) })
	p.done = func(p *proposal) {
		stop()
		call.Reply(message.AppendApplied(nil, p.applied, p.err))
	}
	q.submit(one)
}

// releaseCaller answers a forwarded proposal when the disk hangs. Raft cannot do that if it waits for
// the disk itself, as in a change of members.
func (q *Proposer) releaseCaller(call *peer.Call, p *proposal) {
	var err *counter.Error
	switch {
	case p.state.CompareAndSwap(proposalQueued, proposalAbandoned):
		err = counter.Errorf(counter.NoLeader, "the disk of %s hangs; try again", q.Raft.ID)
	case p.state.Load() == proposalCompleted:
		return
	default:
		err = q.errUnknownInHang()
	}
	call.Reply(message.AppendRefusal(nil, err))
}
