package storage

import (
	"fmt"
	"path/filepath"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// guard wraps every call to a store. After the first failure, it lets no more calls through
// (fail-stop).
type guard struct {
	config   Config
	metrics  *metrics
	watchdog *watchdog
	syncs    syncMeter

	failure atomic.Pointer[error] // the first failure; set once, never cleared
	closed  atomic.Bool
	// wroteLog is set by the first write to the log, which marks the end of the node's start.
	wroteLog atomic.Bool
	// snapshotsStopped makes all further writes of snapshots fail.
	snapshotsStopped atomic.Bool
	// dispensable is the index of the last entry that the state machine has. If an entry up to it is
	// corrupt, the node can continue.
	dispensable atomic.Uint64

	closing  sync.Once
	closeErr error // set by closing.Do
}

func newGuard(config Config, m *metrics) *guard {
	g := &guard{config: config, metrics: m}
	g.watchdog = startWatchdog(config.Timeout, config.overloaded, g.overdue)
	return g
}

// do runs one store call. A harmless error (see Operation.harmless) is returned as is. Any other
// error stops the node, and do returns the error that caused the stop.
func (g *guard) do(op Operation, call func() error) error {
	if g.closed.Load() {
		return ErrClosed
	}
	if g.failure.Load() != nil {
		return g.stop()
	}
	err := g.watched(op, call)
	switch {
	case err != nil && g.closed.Load():
		return ErrClosed // the files were closed during the call
	case err != nil && !op.harmless(err):
		return g.fail(op, err)
	case g.failure.Load() != nil:
		// The watchdog or another call has stopped the node in the meantime. Do not report success,
		// or Raft would acknowledge the write.
		return g.stop()
	case err != nil && op.ofSnapshots(): // only their harmless errors are counted
		g.metrics.failed(op)
	}
	return err
}

// watched makes the call under the watchdog, and turns a panic into an error. Package bbolt panics
// on a damaged page. It reads its file through mmap(2), so a bad sector causes a memory fault
// rather than an I/O error.
func (g *guard) watched(op Operation, call func() error) (err error) {
	if op == OpStoreLogs {
		g.wroteLog.Store(true)
	}
	if op == OpWriteSnapshot || op == OpCloseSnapshot || op == OpOpenSnapshot {
		g.syncs.addSnapshotCalls(1)
		defer g.syncs.addSnapshotCalls(-1)
	}
	slot := g.watchdog.begin(op)
	defer g.watchdog.end(slot)
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	return call()
}

// recoverFault turns a panic or memory fault into an ErrDamaged in *err. Defer it with the result
// of debug.SetPanicOnFault(true), so that it restores the previous setting.
func recoverFault(panicOnFault bool, err *error) {
	debug.SetPanicOnFault(panicOnFault)
	if reason := recover(); reason != nil {
		*err = damaged("%v", reason)
	}
}

// fail stops the node because op returned err.
func (g *guard) fail(op Operation, err error) error {
	g.metrics.failed(op)
	return g.stopFor(fmt.Errorf("storage: %s in %s failed: %w", op, g.path(op), err))
}

// overdue is called by the watchdog. It stops the node because op has not returned in time.
func (g *guard) overdue(op Operation) {
	g.metrics.failed(op)
	_ = g.stopFor(fmt.Errorf("storage: %s in %s has not finished within the storage timeout of %v: %w",
		op, g.path(op), g.config.Timeout*time.Duration(op.timeouts()), ErrTimeout))
}

func (g *guard) stopFor(err error) error {
	g.failure.CompareAndSwap(nil, &err)
	return g.stop()
}

// stop calls Fatal, which normally does not return. See Config.Fatal.
func (g *guard) stop() error {
	err := *g.failure.Load()
	g.config.Fatal(err)
	return err
}

func (g *guard) path(op Operation) string {
	return filepath.Join(g.config.Dir, op.file(g.config.LogStore))
}

// close refuses further calls, runs release under the watchdog, and then stops the watchdog.
func (g *guard) close(release func() error) error {
	g.closing.Do(func() {
		g.closed.Store(true)
		if release != nil {
			g.closeErr = g.watched(OpClose, release)
		}
		g.watchdog.close()
	})
	return g.closeErr
}
