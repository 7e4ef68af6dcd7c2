package memdisk

import (
	"bytes"
	"iter"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/storage"
)

// Disk is the disk of one machine. Its methods may be called at any time, from any goroutine.
type Disk struct {
	monotonic bool // the indexes of the log must be consecutive

	mu      sync.Mutex
	image   image    // the content while no session uses the disk
	session *session // the process that uses the disk, or nil
	faults  map[storage.Operation]*injected
	calls   map[storage.Operation]int
	free    uint64
	created int // number of snapshots so far, for their IDs

	// SetAside imitates the mark that storage.SetAside leaves.
	SetAside atomic.Bool
	// Old imitates the folders of storage.SetAside, the newest first. Set it only while no process has the disk open.
	Old []*Disk

	syncTime      time.Duration
	stallEnd      time.Time
	stallReplaced chan struct{} // closed by the next Stall
}

// New returns an empty disk of unlimited size.
func New() *Disk {
	return &Disk{
		faults: map[storage.Operation]*injected{},
		calls:  map[storage.Operation]int{},
		free:   math.MaxUint64,
	}
}

// NewMonotonic returns an empty disk. The indexes of its log must be consecutive, as in a
// write-ahead log (raft.MonotonicLogStore).
func NewMonotonic() *Disk {
	d := New()
	d.monotonic = true
	return d
}

// Open gives the disk to a new process. If another process has the disk open, Open first ends it as
// Kill does.
func (d *Disk) Open() storage.Backing {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session != nil {
		d.endLocked(d.session.volatile())
	}
	d.session = newSession(d, d.image)
	return d.session.backing()
}

// Copy returns a disk with the same content, like a copy of the data directory.
func (d *Disk) Copy() *Disk {
	c := New()
	c.monotonic = d.monotonic
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session != nil {
		c.image = d.session.volatile()
	} else {
		c.image = image{d.image.log.clone(), d.image.stable.clone(), d.image.identity.clone(), d.image.snapshots.clone(), d.image.history.clone()}
	}
	return c
}

// Identity returns the identity that the last process has left on the disk, or the zero value.
func (d *Disk) Identity() storage.Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	if saved := d.image.identity.saved; saved != nil {
		return cloneIdentity(*saved)
	}
	return storage.Identity{}
}

// Folders is a storage.Folders that reads Old.
func (d *Disk) Folders(key []byte) iter.Seq2[string, []byte] {
	return func(yield func(cluster string, value []byte) bool) {
		for _, old := range d.Old {
			if id := old.Identity().ClusterID; id != "" && !yield(id[:8], old.Copy().image.stable.values[string(key)]) {
				return
			}
		}
	}
}

// Crash is a power loss: writes that were not synced are lost. Crash unblocks the current process's
// hanging calls. That process's stores still work, but their writes have no effect on the disk, so
// that a test can shut the process down normally.
func (d *Disk) Crash() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session != nil {
		d.endLocked(d.session.durable())
	}
}

// Kill ends the process that has the disk open, like SIGKILL: all its writes are kept, synced or
// not. As with Crash, the process can still call its stores, but later writes do not reach the
// disk.
func (d *Disk) Kill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session != nil {
		d.endLocked(d.session.volatile())
	}
}

// endLocked ends the session. content is what stays on the disk.
func (d *Disk) endLocked(content image) {
	d.image = content
	close(d.session.ended)
	d.session = nil
}

// SetFreeBytes sets the free space that the disk reports. Writes still succeed; see Inject.
// Files of the history take from that space, and free it when they are removed.
func (d *Disk) SetFreeBytes(n uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.free = n
}

// Extent returns the first and the last index of the log and the index of the newest snapshot, each
// 0 if there is none. It includes writes that are not synced.
func (d *Disk) Extent() (first, last, snapshot uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	entries, list := d.image.log.entries, d.image.snapshots.list
	if d.session != nil {
		entries, list = d.session.log.volatile.entries, d.session.snapshots.volatile.list
	}
	if len(entries) > 0 {
		first, last = entries[0].Index, entries[len(entries)-1].Index
	}
	if len(list) > 0 {
		snapshot = list[0].meta.Index
	}
	return first, last, snapshot
}

// Calls returns how often op was called on this disk, by all processes.
func (d *Disk) Calls(op storage.Operation) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.calls[op]
}

// CorruptLog changes one byte in the data of a log entry, like a bad sector. It reports whether the
// entry exists and has data.
func (d *Disk) CorruptLog(index uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	found := false
	damage := func(img *logImage) {
		at, exists := img.find(index)
		if !exists || len(img.entries[at].Data) == 0 {
			return
		}
		found = true
		entry := cloneEntry(img.entries[at]) // images share entries
		entry.Data[len(entry.Data)/2] ^= 0x40
		if entry.Type == raft.LogCommand {
			entry.Extensions = nil // as release 0.9.0 stores it: only the command's own checksum is left
		}
		img.entries[at] = entry
	}
	if d.session == nil {
		damage(&d.image.log)
	} else {
		damage(&d.session.log.durable)
		damage(&d.session.log.volatile)
	}
	return found
}

// CorruptSnapshot changes one byte in the middle of the newest snapshot, and reports whether there
// is one.
func (d *Disk) CorruptSnapshot() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	found := false
	damage := func(img *snapshotsImage) {
		if len(img.list) == 0 || len(img.list[0].content) == 0 {
			return
		}
		found = true
		damaged := *img.list[0] // images share snapshots
		damaged.content = bytes.Clone(damaged.content)
		damaged.content[len(damaged.content)/2] ^= 0x40
		img.list[0] = &damaged
	}
	if d.session == nil {
		damage(&d.image.snapshots)
	} else {
		damage(&d.session.snapshots.durable)
		damage(&d.session.snapshots.volatile)
	}
	return found
}

// Corrupt changes one byte of a value in the stable store, like a bad sector. It reports
// whether the key has a value.
func (d *Disk) Corrupt(key string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	damage := func(img *stableImage) {
		if value := bytes.Clone(img.values[key]); len(value) > 0 {
			value[len(value)/2] ^= 0x40
			img.values[key] = value
		}
	}
	if d.session == nil {
		damage(&d.image.stable)
		return len(d.image.stable.values[key]) > 0
	}
	d.session.stable.change(damage, true)
	return len(d.session.stable.volatile.values[key]) > 0
}
