package fsm

import (
	"bytes"
	"math"
	"slices"

	"tally/counter"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
	"tally/internal/state/quota"
)

// onceLevel is the lowest level with the operation Once, and with IDs in snapshots.
const onceLevel Level = 6

// ids has the IDs that the operation Once has recorded, those of confirmed holds (confirmed.go), and the
// keys of counters that have expired with holds (laws.go). They belong to no counter, so deleting a group
// does not touch them. An entry:
//
//	+--------------------------+-----------------+-----------------+
//	| groupedMark | group text | digest 16 bytes | deadline uint64 |
//	+--------------------------+-----------------+-----------------+
//	  from LawsLevel on          ends the key      Unix ms; for a confirmed hold, confirmedMark follows
//
// The digest is that of: group ID text, ID text. So the length of an ID does not matter, and the type
// digest says why two IDs never share one. The group lets a quota charge the entry. It takes little
// memory, because the map stores only the bytes in which a key differs from the one before.
//
// An ID is missing from its deadline on, even if it is removed later. There is no index of
// deadlines, which would nearly double the memory. Instead an earlier deadline is a greater weight,
// so the map skips the pages that have no expired ID.
type ids struct {
	entries sorted.Map
	totals  *quota.Totals // nil without quotas
	undo    []idUndo      // the calls of extend since the last call of keep
}

// groupedMark puts the keys that have a group after the bare digests, so that no digest is their neighbor.
const groupedMark = "\xff\xff\xff\xff\xff\xff\xff\xff"

const idEntryBytes = len(digest{}) + sorted.TimeBytes

// expiredIDsMax is how many IDs a TypeExpire command removes, whatever its count says. That count is
// chosen for watchers and for changes that wait, and expired IDs concern neither.
const expiredIDsMax = 1024

// groupID is an ID with its group.
type groupID struct {
	group string
	digest
}

// idUndo is an ID with the deadline that it had, or 0 if it had no entry.
type idUndo struct {
	groupID
	deadlineMs int64
}

func newIDs() ids {
	weigh := func(deadline []byte) int64 { return -sorted.TimeAtStart(deadline) }
	return ids{entries: sorted.Map{Options: sorted.Options{Hashed: true, Weigh: weigh}}}
}

// idOf returns the ID whose digest is that of: group ID text, some 0 bytes, name text. The number of these
// bytes tells the sorts of IDs apart, because no name is empty. No idempotency key has a 0 in that place.
func idOf(group, zeros, name string) groupID {
	var b keyBuffer
	return groupID{group, counter.DigestOf(wire.AppendText(append(wire.AppendText(b[:0], group), zeros...), name))}
}

func idOfOnce(o *counter.Operation) groupID { return idOf(o.Group, "", o.ID) }
func idOfHold(o *counter.Operation) groupID { return idOf(o.Group, "\x00", o.Hold) }
func idOfLapsed(n counter.Name) groupID     { return idOf(n.Group, "\x00\x00", n.Key) }

// id returns the key under which an ID is recorded at a level.
func (b *keyBuffer) id(id groupID, level Level) []byte {
	if level < LawsLevel {
		return append(b[:0], id.digest[:]...)
	}
	return append(wire.AppendText(append(b[:0], groupedMark...), id.group), id.digest[:]...)
}

// deadline returns until when an ID is remembered, or 0 if it has no entry. An ID that was recorded
// before LawsLevel stays under its old key.
func (t *ids) deadline(id groupID) int64 {
	var b keyBuffer
	return max(t.deadlineAt(id.digest[:]), t.deadlineAt(b.id(id, LawsLevel)))
}

func (t *ids) deadlineAt(key []byte) int64 {
	value, found := t.entries.Get(key)
	if !found {
		return 0
	}
	return sorted.TimeAtStart(value)
}

// record remembers the ID with a key until the deadline, or forgets it if that is 0. mark follows the
// deadline.
func (t *ids) record(key []byte, deadlineMs int64, mark ...byte) {
	if deadlineMs == 0 {
		if t.entries.Delete(key) && t.isCharged(key) {
			t.charge(key, t.entries.Shared(key), -1)
		}
		return
	}
	if t.isCharged(key) && t.deadlineAt(key) == 0 {
		t.charge(key, t.entries.Shared(key), 1)
	}
	var value [sorted.TimeBytes + 1]byte
	t.entries.Put(key, append(sorted.AppendTime(value[:0], deadlineMs), mark...))
}

// extend remembers an ID until the deadline at least. Unlike record, it can be rolled back.
func (t *ids) extend(id groupID, deadlineMs int64) {
	var b keyBuffer
	key := b.id(id, LawsLevel)
	if beforeMs := t.deadlineAt(key); beforeMs < deadlineMs {
		t.undo = append(t.undo, idUndo{id, beforeMs})
		t.record(key, deadlineMs)
	}
}

// rollBack undoes the calls of extend since the last call of keep.
func (t *ids) rollBack() {
	var b keyBuffer
	for _, v := range slices.Backward(t.undo) {
		t.record(b.id(v.groupID, LawsLevel), v.deadlineMs)
	}
	t.keep()
}

// keep commits the calls of extend.
func (t *ids) keep() {
	if len(t.undo) > 0 {
		t.undo = reuse(t.undo)
	}
}

// firstDeadline returns the earliest deadline, or math.MaxInt64 if there is no ID.
func (t *ids) firstDeadline() int64 {
	if t.entries.Len() == 0 {
		return math.MaxInt64
	}
	return -t.entries.Heaviest()
}

// expire removes up to expiredIDsMax IDs that have expired at timeMs, in the order of their keys.
func (t *ids) expire(timeMs int64) {
	var expired [][]byte
	for key := range t.entries.Above(nil, -timeMs-1) {
		if len(expired) == expiredIDsMax {
			break
		}
		expired = append(expired, bytes.Clone(key))
	}
	for _, key := range expired {
		t.record(key, 0)
	}
}

// idLoader loads the IDs of a snapshot.
type idLoader struct {
	entries *sorted.Builder
	last    []byte // the previous key, to check the order
	level   Level
}

// load reads a section.
func (l *idLoader) load(r *reader) {
	var entry []byte
	for r.Err == nil && r.Remaining() > 0 {
		entry = append(entry[:0], r.Text()...)
		digestAt := l.digestAt(entry)
		rest := entry[digestAt:]
		isConfirmed := l.level >= sharesLevel && len(rest) == idEntryBytes+1 && rest[idEntryBytes] == confirmedMark
		if len(rest) != idEntryBytes && !isConfirmed {
			r.Failf("an ID of %d bytes", len(entry))
			return
		}
		key, deadline := entry[:digestAt+len(digest{})], rest[len(digest{}):]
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

// digestAt returns where the group of an entry ends, or 0 if the entry has no valid one.
func (l *idLoader) digestAt(entry []byte) int {
	if l.level < LawsLevel || len(entry) <= idEntryBytes+1 || string(entry[:len(groupedMark)]) != groupedMark {
		return 0
	}
	r := wire.Reader[[]byte]{Data: entry, At: len(groupedMark)}
	if r.Text(); r.Err != nil {
		return 0
	}
	return r.At
}
