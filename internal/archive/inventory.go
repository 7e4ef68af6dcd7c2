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

	mu       sync.Mutex
	series   *series
	base     object // from which the newest state is restored, or the zero value
	logBytes int64  // the size of the log objects after base
	end      uint64 // the newest revision that can be restored, or 0
	head     uint64 // the newest entry that the series has had at the start, or in a log object
}

func newInventory(s *series, p *progress) *inventory {
	v := &inventory{progress: p, series: s.clone(), base: newest(s.bases), head: s.head().last}
	v.update()
	return v
}

// update computes what follows from the objects. The caller holds mu.
func (v *inventory) update() {
	v.end, v.logBytes = v.base.last, 0
	if v.end > 0 {
		for _, o := range v.series.chain(v.end) {
			v.end, v.logBytes = o.last, v.logBytes+o.bytes
		}
	}
	v.progress.reach(v.series.name, v.end)
}

// add records an upload.
func (v *inventory) add(o object) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if o.kind == kindBase {
		v.series.bases, v.base = append(v.series.bases, o), o
		v.update()
		return
	}
	v.series.logs, v.logBytes, v.head = append(v.series.logs, o), v.logBytes+o.bytes, max(v.head, o.last)
	if v.end > 0 && o.first <= v.end+1 {
		v.end = max(v.end, o.last)
		v.progress.reach(v.series.name, v.end)
	}
}

// remove forgets objects. It returns what could be restored before, and what still can.
func (v *inventory) remove(objects ...object) (before, after []Range) {
	v.mu.Lock()
	defer v.mu.Unlock()
	before = v.series.ranges()
	v.series.drop(objects...)
	if !slices.Contains(v.series.bases, v.base) {
		v.base = object{} // nobody has verified the older ones
	}
	v.update()
	return before, v.series.ranges()
}

func (v *inventory) snapshot() *series {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.series.clone()
}

// needed returns the objects that a restore of the newest state reads.
func (v *inventory) needed() []object {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.end == 0 {
		return nil
	}
	return append([]object{v.base}, v.series.chain(v.base.last)...)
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
