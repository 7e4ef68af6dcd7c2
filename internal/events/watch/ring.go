package watch

import (
	"sync/atomic"

	"tally/counter"
)

// ring is a linked list of records in log order. Only the holder of Hub.writing modifies it. The
// goroutine that holds index.mu may read it concurrently.
type ring struct {
	oldest atomic.Pointer[record]
	newest *record // used by the writer only
	// appended is the revision of the last record that was appended.
	appended      atomic.Uint64
	events, bytes atomic.Int64
	buffer        []byte // used by the writer to pack records
}

// append appends the events of a revision, if there are any.
func (q *ring) append(revision uint64, events []counter.Event) {
	if len(events) == 0 {
		return
	}
	r := pack(revision, events, &q.buffer)
	r.before = q.appended.Load()
	q.events.Add(int64(r.events))
	q.bytes.Add(r.bytes)
	if q.newest == nil {
		q.oldest.Store(r)
	} else {
		q.newest.next.Store(r)
	}
	q.newest = r
	q.appended.Store(revision)
}

// removeOldest removes the oldest record and clears its next link, so that a lingering reference
// does not keep later records in memory. The caller must update Hub.dropped first. Readers use
// Hub.dropped to tell a removed record from the newest record, whose next is also nil.
func (q *ring) removeOldest() {
	r := q.oldest.Load()
	next := r.next.Load()
	q.oldest.Store(next)
	if next == nil {
		q.newest, q.buffer = nil, nil // the buffer has a copy of the record
	}
	r.next.Store(nil)
	q.events.Add(-int64(r.events))
	q.bytes.Add(-r.bytes)
}
