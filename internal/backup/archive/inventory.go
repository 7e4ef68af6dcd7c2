package archive

import (
	"slices"
	"sync"
	"time"
)

// inventory is what a leader believes its series to have: the objects that it has found or uploaded,
// without those that turned out to be corrupt or gone. It tells progress what can be restored.
type inventory struct {
	progress *progress

	mu       sync.Mutex // uploads need it, so long computations use a snapshot
	series   *series
	unread   []object // the uploads that were not read back yet, oldest first
	base     object   // from which the newest state is restored, or the zero value
	logBytes int64    // the size of the log objects after base
	end      uint64   // the newest revision that can be restored, or 0
	head     uint64   // the newest entry that the series has had at the start, or in a log object
}

// newInventory takes ownership of s.
func newInventory(s *series, p *progress) *inventory {
	v := &inventory{progress: p, series: s, base: newest(s.bases), head: s.head().last}
	v.update()
	return v
}

// update computes what follows from the objects. The caller holds mu.
func (v *inventory) update() {
	v.end, v.logBytes = v.base.last, 0
	if v.end > 0 {
		for o := range v.series.chain(v.end) {
			v.end, v.logBytes = o.last, v.logBytes+o.bytes
		}
	}
	v.progress.reach(v.series.name, v.end)
}

// add records an upload.
func (v *inventory) add(o object) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.series.add(o)
	v.unread = append(v.unread, o)
	if o.kind == kindBase {
		v.base = o
		v.update()
		return
	}
	v.logBytes, v.head = v.logBytes+o.bytes, max(v.head, o.last)
	if v.end > 0 && o.first <= v.end+1 {
		v.end = max(v.end, o.last)
		v.progress.reach(v.series.name, v.end)
	}
}

// remove forgets objects. It returns snapshots from before and after that.
func (v *inventory) remove(unwanted func(object) bool) (before, after *series) {
	v.mu.Lock()
	defer v.mu.Unlock()
	before = v.series.snapshot()
	v.series.drop(unwanted)
	v.unread = slices.DeleteFunc(v.unread, unwanted)
	if !slices.Contains(v.series.bases, v.base) {
		v.base = object{} // nobody has verified the older ones
	}
	v.update()
	return before, v.series.snapshot()
}

func (v *inventory) snapshot() *series {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.series.snapshot()
}

// needed returns the objects that a restore of the newest state reads.
func (v *inventory) needed() []object {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.end == 0 {
		return nil
	}
	return slices.AppendSeq([]object{v.base}, v.series.chain(v.base.last))
}

// unreadUploads returns the uploads that markRead has not been called for.
func (v *inventory) unreadUploads() []object {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.unread)
}

func (v *inventory) markRead(objects []object) {
	isRead := among(objects)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.unread = slices.DeleteFunc(v.unread, isRead)
}

func (v *inventory) newestEntry() uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return max(v.head, v.end)
}

// isBroken reports whether the newest entry cannot be restored.
func (v *inventory) isBroken() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.end == 0 || v.end < v.head
}

// hasOutgrownBase reports whether the base has many entries after it, or has some and is not newer
// than limit.
func (v *inventory) hasOutgrownBase(limit time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.end > v.base.last && (v.logBytes >= max(logsPerBase*v.base.bytes, baseAfterBytes) || v.base.timeMs <= limit.UnixMilli())
}

// lacks reports whether a series without a gap has yet to reach an entry.
func (v *inventory) lacks(index uint64) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.end > 0 && v.end == v.head && v.end < index
}
