// Package stall turns a call that hangs into an error. A call of a file system cannot be cancelled,
// so it runs on its own goroutine, which is abandoned if it does not return.
package stall

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// ReloadTimeout is how long a running node waits for its certificates, keys or settings.
	ReloadTimeout = 5 * time.Second
	// cleanupTime is how long a cancelled call may take to return, such as to delete a temporary file.
	cleanupTime = time.Second
	// pauseMin is how late a timer must be to show that the process was paused. The call could not
	// run either, so its timeout begins again.
	pauseMin = time.Second
	// abandonedMax limits the calls of a Guard that still hang. Each holds a thread.
	abandonedMax = 64
)

// ErrHung means that a call has not returned in time. It may still take effect.
var ErrHung = errors.New("the file system hangs")

// Guard counts abandoned calls. The zero value is ready, and safe for concurrent use.
type Guard struct{ abandoned atomic.Int64 }

// Call returns the result of call, unless that takes longer than timeout or ctx ends. name says in
// errors what was accessed. call may outlive Call, so it must not write the caller's variables.
func Call[T any](ctx context.Context, g *Guard, name string, timeout time.Duration, call func() (T, error)) (T, error) {
	return CallInSteps(ctx, g, name, timeout, func(context.Context, func(time.Duration)) (T, error) { return call() })
}

// CallInSteps is Call for long work. The work calls allow with the timeout of its next step. Its
// context ends when it is abandoned.
func CallInSteps[T any](ctx context.Context, g *Guard, name string, timeout time.Duration, call func(ctx context.Context, allow func(time.Duration)) (T, error)) (T, error) {
	var zero T
	if err := ctx.Err(); err != nil {
		return zero, err
	}
	if g.abandoned.Load() >= abandonedMax {
		return zero, fmt.Errorf("%s: %w in %d earlier calls; if it works again, restart the node", name, ErrHung, abandonedMax)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	overdue := time.NewTimer(timeout)
	defer overdue.Stop()

	var result T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = call(ctx, func(d time.Duration) { overdue.Reset(d) })
	}()
	for ctx.Err() == nil {
		select {
		case <-done:
			return result, err
		case due := <-overdue.C:
			if time.Since(due) < pauseMin {
				g.abandon(done)
				return zero, fmt.Errorf("%s: %w; check its disk or mount", name, ErrHung)
			}
			overdue.Reset(timeout)
		case <-ctx.Done():
		}
	}
	select {
	case <-done:
		return result, err
	case <-time.After(cleanupTime):
		g.abandon(done)
		return zero, ctx.Err()
	}
}

// abandon counts a call until it is done.
func (g *Guard) abandon(done <-chan struct{}) {
	g.abandoned.Add(1)
	go func() {
		<-done
		g.abandoned.Add(-1)
	}()
}
