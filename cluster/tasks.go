package cluster

import (
	"context"
	"sync"
	"time"
)

// tasks are the goroutines of a node. All of them end soon after ctx ends.
type tasks struct {
	ctx    context.Context // ends when the node stops
	cancel context.CancelFunc

	mu      sync.Mutex
	closed  bool // no goroutine is started any more
	running sync.WaitGroup
}

func newTasks() *tasks {
	ctx, cancel := context.WithCancel(context.Background())
	return &tasks{ctx: ctx, cancel: cancel}
}

// start runs task in a new goroutine. After close, it does nothing and reports false.
func (t *tasks) start(task func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.running.Go(task)
	return true
}

// close waits until all goroutines have ended. The caller must have called t.cancel.
func (t *tasks) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.running.Wait()
}

// sleep waits for d, or until ctx ends. It reports false if ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
