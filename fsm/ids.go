package fsm

import (
	"bytes"
	"math"

	"tally/counter"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
)

// onceLevel is the lowest level with the operation Once, and with IDs in snapshots.
const onceLevel Level = 6

// ids has the IDs that the operation Once has recorded, and those of confirmed holds (confirmed.go).
// They belong to no counter, so deleting a group does not touch them. An entry:
//
//	+-----------------+-----------------+
//	| digest 16 bytes | deadline uint64 |
//	+-----------------+-----------------+
//	  the key           Unix ms; for a confirmed hold, confirmedMark follows
//
// The digest is that of: group ID text, ID text. So each ID takes the same memory, and the type
// digest says why two IDs never share one.
//
// An ID is missing from its deadline on, even if it is removed later. There is no index of
// deadlines, which would nearly double the memory. Instead an earlier deadline is a greater weight,
// so the map skips the pages that have no expired ID.
type ids struct{ entries sorted.Map }

const idEntryBytes = len(digest{}) + sorted.TimeBytes

// expiredIDsMax is how many IDs a TypeExpire command removes, whatever its count says. That count is
// chosen for watchers and for changes that wait, and expired IDs concern neither.
const expiredIDsMax = 1024

func newIDs() ids {
	weigh := func(deadline []byte) int64 { return -sorted.TimeAtStart(deadline) }
	return ids{sorted.Map{Options: sorted.Options{Hashed: true, Weigh: weigh}}}
}

func digestOfID(o *counter.Operation) digest {
	var b keyBuffer
	return counter.DigestOf(wire.AppendText(wire.AppendText(b[:0], o.Group), o.ID))
}

// deadline returns until when an ID is remembered, or 0 if it has no entry.
func (t *ids) deadline(key digest) int64 {
	value, found := t.entries.Get(key[:])
	if !found {
		return 0
	}
	return sorted.TimeAtStart(value)
}

// record remembers an ID until the deadline.
func (t *ids) record(key digest, deadlineMs int64) {
	var value [sorted.TimeBytes]byte
	t.entries.Put(key[:], sorted.AppendTime(value[:0], deadlineMs))
}

// firstDeadline returns the earliest deadline, or math.MaxInt64 if there is no ID.
func (t *ids) firstDeadline() int64 {
	if t.entries.Len() == 0 {
		return math.MaxInt64
	}
	return -t.entries.Heaviest()
}

// expire removes up to expiredIDsMax IDs that have expired at timeMs, in the order of their digests.
func (t *ids) expire(timeMs int64) {
	var expired []digest
	for key := range t.entries.Above(nil, -timeMs-1) {
		if len(expired) == expiredIDsMax {
			break
		}
		expired = append(expired, digest(key))
	}
	for i := range expired {
		t.entries.Delete(expired[i][:])
	}
}

// idLoader loads the IDs of a snapshot.
type idLoader struct {
	entries *sorted.Builder
	last    []byte // the previous digest, to check the order
	level   Level
}

// load reads a section.
func (l *idLoader) load(r *reader) {
	var entry []byte
	for r.Err == nil && r.Remaining() > 0 {
		entry = append(entry[:0], r.Text()...)
		isConfirmed := l.level >= sharesLevel && len(entry) == idEntryBytes+1 && entry[idEntryBytes] == confirmedMark
		if len(entry) != idEntryBytes && !isConfirmed {
			r.Failf("an ID of %d bytes", len(entry))
			return
		}
		key, deadline := entry[:len(digest{})], entry[len(digest{}):]
		switch {
		case bytes.Compare(key, l.last) <= 0:
			r.Failf("ID %x is out of order", key)
		case sorted.TimeAtStart(deadline) <= 0:
			r.Failf("ID %x expires at %d", key, sorted.TimeAtStart(deadline))
		default:
			l.entries.Add(key, deadline)
			l.last = append(l.last[:0], key...)
		}
	}
}
