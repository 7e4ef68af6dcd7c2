package watch

import (
	"sync/atomic"

	"tally/counter"
	"tally/internal/encoding/wire"
	"tally/internal/events/packed"
)

// record has the events of one revision in a packed form. There are very many records, and most are
// never read. So a record takes two allocations, and its events are unpacked only when there are
// watchers. Once in the ring, a record is immutable except for next.
type record struct {
	revision uint64
	before   uint64 // revision of the previous record; 0 for the first
	timeMs   int64  // log time
	packed   string // strings are copied, so that they do not keep a large request in memory
	events   int
	runs     int
	bytes    int64 // estimated memory, see Config.BytesMax

	// next is the record after this one. It is nil in the newest record and in dropped ones.
	// The writer sets it.
	next atomic.Pointer[record]
}

// Estimated memory use of a run, and of an event plus its encoded form, excluding strings.
const (
	runBytes   = 144
	eventBytes = 256
)

// pack returns a record of one or more events. It reuses the memory of buffer.
func pack(revision uint64, events []counter.Event, buffer *[]byte) *record {
	r := &record{revision: revision, timeMs: events[0].TimeMs, events: len(events)}
	data := (*buffer)[:0]
	texts := 0
	before := &counter.Event{Revision: revision}
	for i := range events {
		e := &events[i]
		if i == 0 || !shareRun(before, e) {
			r.runs++
		}
		data = packed.Append(data, e, before)
		texts += len(e.Group) + len(e.Key) + len(e.User) + len(e.Hold) + len(e.Contributor) + len(e.ID)
		before = e
	}
	// Strings count twice, because they are in the event and in its encoding.
	r.bytes = int64((r.runs+1)*runBytes + len(events)*eventBytes + 2*texts)
	r.packed = string(data)
	*buffer = data
	return r
}

// unpack returns the events. Their strings point into the record.
func (r *record) unpack() []counter.Event {
	events := make([]counter.Event, r.events)
	rest := wire.Reader[string]{Data: r.packed}
	before := counter.Event{Revision: r.revision}
	for i := range events {
		packed.Next(&rest, &before)
		events[i] = before
	}
	return events
}
