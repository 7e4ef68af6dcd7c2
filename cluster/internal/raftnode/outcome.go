package raftnode

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/hashicorp/raft"

	"tally/counter"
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

// Outcome returns the counter.Error for an error of the Raft library, and nil for nil.
func Outcome(err error) *counter.Error {
	if err == nil {
		return nil
	}
	for _, o := range outcomes {
		if errors.Is(err, o.err) {
			return counter.Errorf(o.code, "%s", o.detail)
		}
	}
	return counter.Errorf(counter.OutcomeUnknown, "the log failed (%v); read before you repeat the change", err)
}

// errNotLogged means that a change is not in the log and never will be.
var errNotLogged = errors.New("the change was refused before it had an index")

// Wait waits for a Raft future and returns its error, or ctx.Err() if ctx is done first.
func (r *Node) Wait(ctx context.Context, future raft.Future) error {
	FailAtShutdown(future, r.Stopped)
	answered := make(chan error, 1)
	if !r.Tasks.Start(func() { answered <- errorOf(future) }) {
		return ErrClosed
	}
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// errorOf waits for a future. The error wraps errNotLogged if the library refused
// the change before it wrote it to the log.
func errorOf(future raft.Future) error {
	err := future.Error()
	if err == nil || errors.Is(err, raft.ErrRaftShutdown) {
		return err // do not read the index: after a shutdown the library may still write it
	}
	if entry, ok := future.(raft.IndexFuture); ok && entry.Index() == 0 {
		return fmt.Errorf("%w: %w", errNotLogged, err)
	}
	return err
}

// FailAtShutdown makes a pending future fail with raft.ErrRaftShutdown once stopped is closed. Call
// it before future.Error. It does nothing and reports false for a future that Raft returned already
// completed.
//
// The library never answers proposals that are still queued when it shuts down
// (hashicorp/raft#498). Its futures have an exported field for this case, ShutdownCh,
// which only Error reads. The library leaves it nil in the futures of Apply.
func FailAtShutdown(future raft.Future, stopped chan struct{}) bool {
	value := reflect.ValueOf(future)
	if value.Kind() != reflect.Pointer || value.Elem().Kind() != reflect.Struct {
		return false
	}
	// Each proposal passes here, and searching by name is slow. Futures begin with an embedded
	// deferError, whose last field is ShutdownCh.
	base := value.Elem()
	for base.Field(0).Kind() == reflect.Struct {
		base = base.Field(0)
	}
	field := base.Field(base.NumField() - 1)
	if !field.CanInterface() {
		return false
	}
	shutdownCh, ok := field.Addr().Interface().(*chan struct{})
	if ok {
		*shutdownCh = stopped
	}
	return ok
}
