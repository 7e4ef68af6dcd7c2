package history

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"tally/counter"
	"tally/internal/encoding/wire"
	"tally/internal/events/packed"
)

// Read implements watch.History. It reads one block.
func (h *History) Read(position uint64, prefix string) ([]counter.Event, uint64, error) {
	return readFunc(h.read).after(position, prefix)
}

// Seek implements watch.History. For a time after the last event it returns the end of the history.
func (h *History) Seek(since time.Time) (uint64, error) { return readFunc(h.read).seek(since) }

// A readFunc returns the wanted events of the block that follows position, and the end of that block.
type readFunc func(a axis, position uint64, wanted func(*counter.Event) bool) ([]counter.Event, mark, error)

func (read readFunc) after(position uint64, prefix string) ([]counter.Event, uint64, error) {
	events, end, err := read(revision, position, func(e *counter.Event) bool {
		return e.Revision > position && strings.HasPrefix(e.Group, prefix)
	})
	return events, end[revision], err
}

func (read readFunc) seek(since time.Time) (uint64, error) {
	first := max(1, since.Add(time.Millisecond-1).UnixMilli())
	events, end, err := read(timeMs, uint64(first-1), func(e *counter.Event) bool { return e.TimeMs >= first })
	if len(events) > 0 {
		return events[0].Revision - 1, nil
	}
	return end[revision], err
}

// Oldest returns the revision and the log time after which the history begins.
func (h *History) Oldest() (uint64, int64) {
	start := h.oldest().to
	return start[revision], int64(start[timeMs])
}

// read is a readFunc.
func (h *History) read(a axis, position uint64, wanted func(*counter.Event) bool) ([]counter.Event, mark, error) {
	h.mu.Lock()
	s, end := h.find(a, position), h.tail.to
	h.mu.Unlock()
	if position >= end[a] {
		return nil, end, nil
	}
	if !s.covers(a, position) {
		return h.readInGap(a, position, wanted)
	}
	if h.expired(s.to) { // a restart has produced it again, or the writer is late
		h.dropExpired()
		return h.read(a, position, wanted)
	}
	if err := s.checkKept(a, position); err != nil {
		return nil, mark{}, err
	}
	b, err := h.readBlock(s, a, position)
	if err == nil {
		var events []counter.Event
		if events, err = b.decode(wanted); err == nil {
			return events, b.end, nil
		}
	}
	if isLoss(err) {
		err = h.repair(s)
	}
	if err != nil {
		h.report(problemDisk, "cannot read a history file; check the disk", err)
		return nil, mark{}, retryLater("this node cannot read its history (%v)", err)
	}
	return h.read(a, position, wanted)
}

func (b block) decode(wanted func(*counter.Event) bool) (events []counter.Event, _ error) {
	var e counter.Event
	r := wire.Reader[string]{Data: string(b.events)}
	for r.Remaining() > 0 {
		packed.Next(&r, &e)
		if wanted(&e) {
			if events = append(events, e); len(events) == blockEventsMax/16 { // probably most are wanted
				events = slices.Grow(events, blockEventsMax-len(events))
			}
		}
	}
	return events, r.Err
}

// decodeBorrowed returns the result of a readFunc for a block of another member.
func (b block) decodeBorrowed(wanted func(*counter.Event) bool) ([]counter.Event, mark, error) {
	events, err := b.decode(wanted)
	if err != nil {
		return nil, mark{}, retryLater("this node cannot decode the history of another node (%v)", err)
	}
	return events, b.end, nil
}

// readBlock returns the block that follows position, which s covers.
func (h *History) readBlock(s *segment, a axis, position uint64) (block, error) {
	if s.blocks != nil {
		return s.blocks[slices.IndexFunc(s.blocks, func(b block) bool { return b.end[a] > position })], nil
	}
	extents, err := h.readHeader(s)
	if err != nil {
		return block{}, err
	}
	e := extents[slices.IndexFunc(extents, func(e extent) bool { return e.end[a] > position })]
	frame, err := h.config.Files.Read(s.file, e.offset, e.length)
	if err != nil || checksum(frame) != e.checksum {
		return block{}, cmp.Or(err, errCorrupt)
	}
	events, err := h.decoder.DecodeAll(frame, nil)
	return block{e.end, events}, err
}

func (h *History) readHeader(s *segment) ([]extent, error) {
	header, err := h.config.Files.Read(s.file, 0, headerBytesMax)
	if err != nil {
		return nil, err
	}
	return s.decodeHeader(header)
}

// readInGap is a readFunc for a position that this node lacks. Its error is definite only if no other
// member has that position, or if those that do not answer would have deleted it by now.
func (h *History) readInGap(a axis, position uint64, wanted func(*counter.Event) bool) ([]counter.Event, mark, error) {
	gaps := h.gaps()
	g := gaps[slices.IndexFunc(gaps, func(g gap) bool { return g.from[a] <= position })]
	ids, known := h.cluster.OtherMembers()
	if !known || g.to[a] <= position { // the gap may have been filled meanwhile
		return nil, mark{}, retryLater("this node does not have %s yet", lacking(a, position))
	}
	b, found, err := h.borrow(ids, a, position, h.expired(g.to))
	if found {
		return b.decodeBorrowed(wanted)
	}
	if err == nil {
		err = counter.Errorf(counter.PositionTooOld, "no node has %s; the history continues after revision %d, at %s; "+
			"list the groups again, or accept the loss and watch with cursor=%[2]d; see --history and --history-bytes-max",
			lacking(a, position), g.to[revision], counter.TimeText(int64(g.to[timeMs])))
	}
	return nil, mark{}, err
}

func retryLater(format string, arguments ...any) error {
	err := counter.Errorf(counter.Overloaded, format+"; try another node, or this one later", arguments...)
	err.RetryAfter = time.Second
	return err
}
