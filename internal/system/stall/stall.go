// Package stall turns a call that hangs into an error. A call of a file system cannot be cancelled,
// so it runs on its own goroutine, which is abandoned if it does not return.
package stall

import (
	"context"
	"errors"
	"fmt"
	"sync"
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
	// abandonedMax limits the calls of a Guard that still hang, because each holds a thread.
	abandonedMax = 512
	// abandonedPerNameMax limits those with the same name, so that retries of one file do not use up
	// abandonedMax. It is more than one because a call on an old mount may never return.
	abandonedPerNameMax = 64
)

// ErrHung means that a call has not returned in time. It may still take effect.
var ErrHung = errors.New("the file system hangs")

// Guard counts abandoned calls. The zero value is ready, and safe for concurrent use.
type Guard struct {
	mu        sync.Mutex
	abandoned int
	byName    map[string]int
}

// Call returns the result of call, unless that takes longer than timeout or ctx ends. name says what
// is accessed. call may outlive Call, so it must not write the caller's variables.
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
	if hung := g.refusal(name); hung > 0 {
		return zero, fmt.Errorf("%s: %w in %d earlier calls; if it works again, restart the node", name, ErrHung, hung)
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
				g.abandon(name, done)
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
		g.abandon(name, done)
		return zero, ctx.Err()
	}
}

// refusal returns how many hung calls prevent another call with this name, or 0.
func (g *Guard) refusal(name string) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.byName[name] >= abandonedPerNameMax:
		return g.byName[name]
	case g.abandoned >= abandonedMax:
		return g.abandoned
	}
	return 0
}

// abandon counts a call until it is done.
func (g *Guard) abandon(name string, done <-chan struct{}) {
	g.count(name, 1)
	go func() {
		<-done
		g.count(name, -1)
	}()
}

func (g *Guard) count(name string, change int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byName == nil {
		g.byName = map[string]int{}
	}
	g.abandoned += change
	g.byName[name] += change
	if g.byName[name] == 0 {
		delete(g.byName, name)
	}
}
