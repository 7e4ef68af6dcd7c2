package storage

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// TestPauseIsNoHang: after a pause of the process, a ticker delivers one tick for the whole
// pause. The call did not run in that time either.
func TestPauseIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		overdue := make(chan Operation, 1)
		w := newWatchdog(func(op Operation) { overdue <- op })
		ticks := make(chan time.Time)
		finished := make(chan struct{})
		go func() { w.run(ticks); close(finished) }()
		tick := func(n int) {
			for range n {
				ticks <- time.Now()
			}
			synctest.Wait()
		}

		tick(3)
		slot := w.begin(OpStoreLogs)
		tick(ticksPerTimeout / 2)
		time.Sleep(time.Hour) // paused
		tick(ticksPerTimeout / 2)
		if len(overdue) > 0 {
			t.Fatal("the pause was taken for a slow disk")
		}
		w.end(slot)

		slot = w.begin(OpStoreLogs)
		tick(ticksPerTimeout)
		if len(overdue) > 0 {
			t.Fatal("overdue before the timeout")
		}
		tick(1)
		if op := <-overdue; op != OpStoreLogs {
			t.Errorf("%s is overdue", op)
		}
		<-finished
		w.end(slot)
	})
}

// TestWaitingForAProcessorIsNoHang: a call may have returned from the disk and wait for a
// processor.
func TestWaitingForAProcessorIsNoHang(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	w := newWatchdog(func(op Operation) { t.Errorf("%s is overdue", op) })
	ticks := make(chan time.Time, ticksPerTimeout+1)
	for range cap(ticks) {
		ticks <- time.Time{}
	}
	slot := w.begin(OpStoreLogs)
	go func() { // it does not run before this goroutine waits or yields
		w.end(slot)
		close(w.stop)
	}()
	w.run(ticks)
}

func TestOverloadExtendsTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		overdue := make(chan Operation, 1)
		w := startWatchdog(time.Second, func() bool { return true }, func(op Operation) { overdue <- op })
		defer w.close()
		began := time.Now()
		w.begin(OpStoreLogs)
		<-overdue
		if took := time.Since(began); took.Truncate(time.Second) != overloadFactor*time.Second {
			t.Errorf("the call was overdue after %v", took)
		}
	})
}

func TestOverloadDoesNotHideAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWatchdog(time.Minute, func() bool { return true }, func(op Operation) { t.Errorf("%s is overdue", op) })
		defer w.close()
		w.begin(OpStoreLogs)
		time.Sleep(4*time.Second + w.interval)
		synctest.Wait()
		store := &Store{guard: &guard{watchdog: w}}
		if stall, _ := store.Stall(); stall != 4*time.Second {
			t.Errorf("the stall is reported as %v", stall)
		}
	})
}

func TestManyRunnableGoroutinesAreAnOverload(t *testing.T) {
	var busy sync.WaitGroup
	t.Cleanup(busy.Wait)
	ctx := t.Context()
	for range 20 * runnableMax * runtime.GOMAXPROCS(0) {
		busy.Go(func() {
			for ctx.Err() == nil {
				runtime.Gosched()
			}
		})
	}
	if !isProcessOverloaded() {
		t.Error("the process is not overloaded")
	}
}

// TestGuardDoesNotAllocate: the guard is part of every append.
func TestGuardDoesNotAllocate(t *testing.T) {
	g := newGuard(Config{Timeout: time.Minute, Fatal: func(err error) { t.Error(err) }}, nil)
	defer func() {
		if err := g.close(nil); err != nil {
			t.Error(err)
		}
	}()
	log := &logStore{guard: g, inner: raft.NewInmemStore()}
	var entry raft.Log
	if err := log.inner.StoreLog(&raft.Log{Index: 1}); err != nil {
		t.Fatal(err)
	}
	allocations := testing.AllocsPerRun(1000, func() {
		if err := log.GetLog(1, &entry); err != nil {
			t.Fatal(err)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations for a call", allocations)
	}
}
