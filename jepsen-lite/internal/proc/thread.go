//go:build linux

package proc

import (
	"fmt"
	"runtime"
	"syscall"
)

// thread is an operating system thread that starts processes. A child inherits the network
// namespace of its thread. The kernel's parent-death signal also depends on the thread, not on the
// process, so a thread lives as long as its machine.
type thread struct {
	work chan func()
	done chan struct{}
}

// startThread starts a thread. If isolated is set, it has a new network namespace, which exists as
// long as the thread or one of its children.
func startThread(isolated bool) (*thread, error) {
	t := &thread{work: make(chan func()), done: make(chan struct{})}
	ready := make(chan error, 1)
	go t.run(isolated, ready)
	if err := <-ready; err != nil {
		return nil, err
	}
	return t, nil
}

func (t *thread) run(isolated bool, ready chan<- error) {
	// Without an unlock, the runtime ends the thread with the goroutine, so no other goroutine ever
	// runs in this namespace.
	runtime.LockOSThread()
	if syscall.Gettid() == syscall.Getpid() {
		// The runtime never ends the main thread. Keep it locked here, so that the new goroutine
		// gets a different thread.
		defer runtime.UnlockOSThread()
		go t.run(isolated, ready)
		<-t.done
		return
	}
	defer close(t.done)
	if isolated {
		if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
			ready <- fmt.Errorf("new network namespace: %w", err)
			return
		}
	}
	ready <- nil
	for f := range t.work {
		f()
	}
}

// do runs f on the thread and waits for it.
func (t *thread) do(f func()) {
	finished := make(chan struct{})
	t.work <- func() { defer close(finished); f() }
	<-finished
}

// close ends the thread. The kernel then kills its children.
func (t *thread) close() {
	close(t.work)
	<-t.done
}
