package compaction

import (
	"context"
	"math"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// marksMax is about how many positions an Unarchived remembers.
const marksMax = 64

// Unarchived keeps log entries until the archive has them. Followers do so too, because a new leader
// uploads what its predecessor has left. A nil Unarchived keeps nothing.
type Unarchived struct {
	Archived func() uint64 // the newest revision in the archive, or 0 if it is unknown
	BytesMax uint64        // limits the kept entries, by their size on disk

	marks     []mark // within BytesMax of the log's end, oldest first; only resume and advance use them
	deletable atomic.Uint64
}

// mark is a position in the log, as Machine.AppliedBytes returns it. Only differences of bytes
// count, so they may wrap around for entries from before the start of the process.
type mark struct{ index, bytes uint64 }

func (m mark) diskBytesSince(earlier mark) uint64 {
	return m.bytes - earlier.bytes + (m.index-earlier.index)*entryOverheadBytes
}

// resume begins at the end of the snapshot with which the node has started. The log may have
// unarchived entries before it. They are not applied again, so resume reads them for their sizes.
func (u *Unarchived) resume(ctx context.Context, log raft.LogStore, end mark) {
	if u == nil {
		return
	}
	u.marks = []mark{end}
	for at := end; at.index > u.Archived(); {
		if ctx.Err() != nil {
			return // nothing is deletable
		}
		earlier := markBefore(log, at, u.BytesMax/marksMax)
		if earlier == at || end.diskBytesSince(earlier) > u.BytesMax {
			break
		}
		at = earlier
		u.marks = slices.Insert(u.marks, 0, at)
	}
	u.advance(end)
}

// markBefore returns the position about diskBytes before end, or the beginning of the log.
func markBefore(log raft.LogStore, end mark, diskBytes uint64) mark {
	at := end
	var entry raft.Log
	for at.index > 0 && end.diskBytesSince(at) <= diskBytes && log.GetLog(at.index, &entry) == nil {
		at = mark{at.index - 1, at.bytes - uint64(len(entry.Data))}
	}
	return at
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
