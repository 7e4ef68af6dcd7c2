package peer

import (
	"cmp"
	"errors"
	"fmt"
)

var (
	// ErrNotSent means that the request certainly did not leave this node. The cause is one of
	// these: no connection could be made, one node refused the other, the payload is too large, or
	// the call ended before the request was written. See [Definite].
	ErrNotSent = errors.New("peer: the request was not sent")

	// ErrUnknownMethod means that the other node received the request, has no handler for its
	// method, and did nothing. See [Definite].
	ErrUnknownMethod = errors.New("peer: the remote node does not know the method")

	// ErrBusy means that the other node received the request, had too many unanswered calls from
	// this node, and did nothing. See [Definite].
	ErrBusy = errors.New("peer: the remote node has too many unanswered calls from this node")

	// ErrBroken means that the connection failed after the request was written and before a
	// reply came. The other node may or may not have seen the request.
	ErrBroken = errors.New("peer: the connection broke before the reply")

	// ErrOutdated means that a node runs on an old copy of its data. Config.Admit wraps it to
	// refuse such a node. The node then receives a distinct handshake message, because it must
	// never start with this data again.
	ErrOutdated = errors.New("its data is outdated")

	// ErrRemoved means that a node is no longer a member, and never will be again. Config.Admit wraps it
	// to refuse such a node.
	ErrRemoved = errors.New("was removed from the cluster")
)

// Definite reports whether a failed call certainly had no effect on the other node: no
// handler has seen the request, and none will. After any other error, including the
// context's, the outcome is unknown.
func Definite(err error) bool {
	return errors.Is(err, ErrNotSent) || errors.Is(err, ErrUnknownMethod) || errors.Is(err, ErrBusy)
}

// RefusedError means that one node did not accept the other's hello.
type RefusedError struct {
	// NodeID is the ID of the other node, or "" if it is unknown.
	NodeID string
	// ByRemote is true if the other node refused this one, and false in the reverse case.
	ByRemote bool
	// Reason is a human-readable explanation, reported on both nodes.
	Reason string
	// Outdated is true if the other node knows that this node's data is an older copy. It is set
	// only if the other node belongs to the same cluster and passes this node's admission checks.
	Outdated bool
	// Removed is true if the other node refuses this one with ErrRemoved.
	Removed bool
}

// Error returns which node refuses, and why.
func (e *RefusedError) Error() string {
	remote := cmp.Or(e.NodeID, "the remote node")
	if e.ByRemote {
		return fmt.Sprintf("peer: %s refuses this node: %s", remote, e.Reason)
	}
	return fmt.Sprintf("peer: this node refuses %s: %s", remote, e.Reason)
}

// notSent wraps the cause of an ErrNotSent.
func notSent(cause error) error { return fmt.Errorf("%w: %w", ErrNotSent, cause) }

// broken wraps the cause of an ErrBroken.
func broken(cause error) error { return fmt.Errorf("%w: %w", ErrBroken, cause) }
