package serve

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tally/server"
)

// Exit codes, as --help-all lists them. Supervisors match on them: never renumber.
const (
	exitOK      = 0
	exitFailure = 1
	// 2 is the exit code of a panic in Go.
	exitUsage    = 64 // EX_USAGE of sysexits.h
	exitFailStop = 70 // EX_SOFTWARE
)

// UsageError is a mistake in flags, environment or configuration file.
// A restart helps only after it is corrected, or after a missing file has arrived.
type UsageError struct{ error }

// Unwrap returns the underlying error.
func (e UsageError) Unwrap() error { return e.error }

// Run runs a node with these flags and returns the exit code.
func (p *Program) Run(ctx context.Context, args []string) int {
	c := p.Command()
	c.SetArgs(args)
	err := c.ExecuteContext(ctx)
	if err == nil {
		return exitOK
	}
	fmt.Fprintf(WithTimeout(p.ErrorOutput()), "tally: %v\n", err)
	if errors.As(err, new(UsageError)) {
		return exitUsage
	}
	return exitFailure
}

// finalFlushTimeout is how long the process waits for its log output when it ends.
// A blocked output must not keep a failed node running: the other nodes elect a
// new leader only when its connections close.
const finalFlushTimeout = 100 * time.Millisecond

// failStop ends the process because the node cannot continue safely. It does not return.
func (p *Program) failStop(err error, logs *logWriter) {
	written := make(chan struct{})
	go func() {
		defer close(written)
		logs.Flush(finalFlushTimeout / 2)
		fmt.Fprintf(p.ErrorOutput(), "tally: the node stopped itself: %v\n", err)
	}()
	select {
	case <-written:
	case <-time.After(finalFlushTimeout):
	}
	if errors.Is(err, server.ErrNotAdmitted) {
		p.Exit(exitFailure)
	}
	p.Exit(exitFailStop)
}
