package memdisk

import (
	"time"

	"tally/internal/replication/storage"
)

// Fault describes how calls of one operation misbehave. Its effects can be combined.
type Fault struct {
	// Call is called first. It may crash the disk, cut the network, or end the calling
	// goroutine.
	Call func()
	// Delay is how long the call sleeps.
	Delay time.Duration
	// Torn first stores the first half of the entries of OpStoreLogs durably. With Hang and a
	// Crash, it is a power loss in the middle of a write. Other operations ignore it.
	Torn bool
	// Hang blocks the call until Heal, Crash or the next Open.
	Hang bool
	// Err is returned by the call, unless it is nil.
	Err error
	// Done makes the call take effect although it returns Err, like a write whose fsync failed.
	Done bool
	// Unsynced makes a write return before it is durable, like a disk that ignores syncs. It
	// becomes durable with the next synced write to the same file.
	Unsynced bool
	// Times limits how many calls have the fault. 0 means all calls until Heal.
	Times int
}

// injected is an active Fault.
type injected struct {
	Fault
	left   int
	healed chan struct{} // closed by Heal, or by the Inject that replaces it
}

// Inject makes calls of op fail with f. It replaces an earlier fault of op.
func (d *Disk) Inject(op storage.Operation, f Fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.healLocked(op)
	d.faults[op] = &injected{Fault: f, left: f.Times, healed: make(chan struct{})}
}

// Heal ends the faults of the operations, or all faults if none is given. Hanging calls continue.
func (d *Disk) Heal(operations ...storage.Operation) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(operations) == 0 {
		for op := range d.faults {
			d.healLocked(op)
		}
	}
	for _, op := range operations {
		d.healLocked(op)
	}
}

func (d *Disk) healLocked(op storage.Operation) {
	if f := d.faults[op]; f != nil {
		close(f.healed)
		delete(d.faults, op)
	}
}

// call counts a call of op by s, and returns its fault or nil.
func (d *Disk) call(s *session, op storage.Operation) *injected {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session != s {
		return nil // the process has ended
	}
	d.calls[op]++
	f := d.faults[op]
	if f == nil || f.Times == 0 {
		return f
	}
	if f.left == 0 {
		return nil
	}
	f.left--
	return f
}

// wait runs the parts of f that take time.
func (f *injected) wait(ended <-chan struct{}) {
	if f.Call != nil {
		f.Call()
	}
	if f.Delay > 0 {
		time.Sleep(f.Delay)
	}
	if f.Hang {
		select {
		case <-f.healed:
		case <-ended:
		}
	}
}
