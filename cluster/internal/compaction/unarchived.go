package compaction

import (
	"math"
	"sync/atomic"
)

// marksMax is about how many positions an Unarchived remembers.
const marksMax = 64

// Unarchived keeps log entries until the archive has them. Followers do so too, because a new leader
// uploads what its predecessor has left. A nil Unarchived keeps nothing.
type Unarchived struct {
	Archived func() uint64 // the newest revision in the archive, or 0 if it is unknown
	BytesMax uint64        // limits the kept entries, by their size on disk

	marks     []mark // within BytesMax of the log's end, oldest first; only advance uses them
	deletable atomic.Uint64
}

// mark is a position in the log, as Machine.AppliedBytes returns it.
type mark struct{ index, bytes uint64 }

func (m mark) diskBytesSince(earlier mark) uint64 {
	return m.bytes - earlier.bytes + (m.index-earlier.index)*entryOverheadBytes
}

// advance records that the log is applied up to end.
func (u *Unarchived) advance(end mark) {
	if u == nil {
		return
	}
	for len(u.marks) > 0 && end.diskBytesSince(u.marks[0]) > u.BytesMax {
		u.marks = u.marks[1:]
	}
	if len(u.marks) == 0 || end.diskBytesSince(u.marks[len(u.marks)-1]) > u.BytesMax/marksMax {
		u.marks = append(u.marks, end)
	}
	// The last archived entry stays too. A leader recognizes its series by it.
	firstKept := max(u.Archived(), u.marks[0].index, 1)
	u.deletable.Store(firstKept - 1)
}

// Deletable returns the highest log index that can be deleted.
func (u *Unarchived) Deletable() uint64 {
	if u == nil {
		return math.MaxUint64
	}
	return u.deletable.Load()
}
