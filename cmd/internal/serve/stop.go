package serve

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"tally/internal/system/stall"
	"tally/server"
)

const (
	// closeGrace is the extra time that Node.Close gets to return after the shutdown timeout.
	closeGrace = time.Second
	// outputTimeout is how long a message waits for an output that nobody reads.
	outputTimeout = time.Second
)

// stopInTime returns the result of work. After ctx has ended, it waits only for the drain time and
// the shutdown timeout. Work that hangs in any file is then abandoned, because the process ends anyway.
func stopInTime(ctx context.Context, config server.Config, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(config.DrainTime + config.ShutdownTimeout + closeGrace):
		return abandoned(config.ShutdownTimeout, context.DeadlineExceeded)
	}
}

func closeNode(n *server.Node, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := n.Close(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return abandoned(timeout, err)
	}
	return err
}

func abandoned(timeout time.Duration, cause error) error {
	return fmt.Errorf("requests or other work did not end within %v (--shutdown-timeout) and were abandoned; no acknowledged change is lost: %w", timeout, cause)
}

// WithTimeout returns an output whose writes fail if they block. A full pipe or a stopped terminal
// would otherwise keep a node from exiting.
func WithTimeout(out io.Writer) io.Writer { return &timedWriter{out: out} }

type timedWriter struct {
	out   io.Writer
	guard stall.Guard
}

// Write implements io.Writer.
func (w *timedWriter) Write(p []byte) (int, error) {
	text := bytes.Clone(p)
	return stall.Call(context.Background(), &w.guard, "output", outputTimeout, func() (int, error) { return w.out.Write(text) })
}
