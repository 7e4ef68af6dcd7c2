package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/peer"
)

// outcomes maps each error of the Raft library to an error code. The code says whether
// the proposal is certainly not applied (definite), or may still be applied. Errors that
// are not listed count as indefinite.
//
// The library returns the definite errors before the entry has an index. ErrNotLeader and
// ErrLeadershipTransferInProgress come from its main loop before dispatchLogs, ErrEnqueueTimeout
// before the main loop receives the entry. ErrLeadershipLost comes after dispatchLogs, so the next
// leader may have the entry. ErrRaftShutdown may come after the entry was replicated. After a
// storage error, the entry may or may not be on disk.
var outcomes = []struct {
	err    error
	code   counter.Code
	detail string
}{
	{raft.ErrNotLeader, counter.NotLeader, "the node lost leadership before it took the change; try again"},
	{raft.ErrLeadershipTransferInProgress, counter.NotLeader, "leadership is being transferred; try again"},
	{raft.ErrEnqueueTimeout, counter.Overloaded, "the log did not take the change in time; try again later"},
	{raft.ErrLeadershipLost, counter.OutcomeUnknown, "leadership was lost while the change was being replicated; read before you repeat it"},
	{raft.ErrAbortedByRestore, counter.OutcomeUnknown, "a snapshot was restored over the change; read before you repeat it"},
	{raft.ErrRaftShutdown, counter.OutcomeUnknown, "the node stopped while the change was being replicated; read before you repeat it"},
	{errNotLogged, counter.NotLeader, "the members of the cluster have changed meanwhile; try again"},
}

// outcome returns the counter.Error for an error of the Raft library.
func outcome(err error) *counter.Error {
	for _, o := range outcomes {
		if errors.Is(err, o.err) {
			return counter.Errorf(o.code, "%s", o.detail)
		}
	}
	return counter.Errorf(counter.OutcomeUnknown, "the log failed (%v); read before you repeat the change", err)
}

// forwardOutcome returns the counter.Error for an error of the peer port. It is definite
// only if the leader certainly did not accept the request.
func forwardOutcome(err error, leader string) *counter.Error {
	var refused *peer.RefusedError
	switch {
	case errors.As(err, &refused):
		return counter.Errorf(counter.NoLeader, "the leader %s refuses this node: %s", leader, refused.Reason)
	case peer.Definite(err):
		return counter.Errorf(counter.NoLeader, "the leader %s cannot be reached; try again", leader)
	}
	return counter.Errorf(counter.OutcomeUnknown, "the answer of the leader %s did not arrive (%v); read before you repeat the change", leader, err)
}

// callLeader sends a request to the leader and returns its result or its refusal.
func callLeader(ctx context.Context, port *peer.Port, leader string, method peer.Method, request []byte) (counter.Result, *counter.Error) {
	reply, err := port.Call(ctx, leader, method, request)
	if err != nil {
		return counter.Result{}, forwardOutcome(err, leader)
	}
	result, refusal, err := decodeReply(reply)
	if err != nil {
		return counter.Result{}, counter.Errorf(counter.OutcomeUnknown, "the answer of the leader %s cannot be decoded (%v); read before you repeat the change", leader, err)
	}
	if refusal != nil && refusal.Code == counter.ShuttingDown {
		// The leader is shutting down, not this node. The next leader may accept the
		// request.
		refusal = counter.Errorf(counter.NotLeader, "the leader %s is shutting down", leader)
	}
	return result, refusal
}
