//go:build !cgo

package process

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestRelaxTimersReachesOldAndNewThreads(t *testing.T) {
	var locked, running sync.WaitGroup
	relaxed := make(chan struct{})
	startThreads := func() {
		for range 8 {
			locked.Add(1)
			running.Go(func() {
				runtime.LockOSThread()
				locked.Done()
				<-relaxed
				if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || time.Duration(slack) != timerSlack {
					t.Errorf("a thread has the slack %v, %v", time.Duration(slack), err)
				}
			})
		}
		locked.Wait()
	}
	startThreads()
	RelaxTimers()
	startThreads()
	close(relaxed)
	running.Wait()
}
