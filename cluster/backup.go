package cluster

import (
	"context"
	"io"

	"tally/counter"
)

// Backup returns a function that writes the state of this node, as fsm.Machine.Backup does. Unless
// stale is set, the state has every change that was acknowledged anywhere before Backup was called.
// The function fails when the node closes, so that a slow reader does not delay Close.
func (n *Node) Backup(ctx context.Context, stale bool) (write func(io.Writer) error, err error) {
	if !stale {
		n.reading.Add(1)
		defer n.reading.Add(-1)
		if _, err := n.waitLinearizable(ctx, counter.Caller{}); err != nil {
			return nil, err
		}
	}
	if err := n.checkHasState(); err != nil {
		return nil, err
	}
	return func(to io.Writer) error { return n.machine.Backup(untilDone{n.tasks.ctx, to}) }, nil
}

// untilDone is a writer that fails once the context has ended.
type untilDone struct {
	ctx context.Context
	to  io.Writer
}

// Write implements io.Writer.
func (w untilDone) Write(p []byte) (int, error) {
	if err := context.Cause(w.ctx); err != nil {
		return 0, err
	}
	return w.to.Write(p)
}
