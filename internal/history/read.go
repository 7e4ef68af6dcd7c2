package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"tally/counter"
	"tally/internal/packed"
	"tally/internal/wire"
)

// Read implements watch.History. It reads one block.
func (h *History) Read(position uint64, prefix string) ([]counter.Event, uint64, error) {
	events, end, err := h.read(revision, position, func(e *counter.Event) bool {
		return e.Revision > position && strings.HasPrefix(e.Group, prefix)
	})
	return events, end[revision], err
}

// Seek implements watch.History. For a time after the last event it returns the end of the history.
func (h *History) Seek(since time.Time) (uint64, error) {
	first := max(1, since.Add(time.Millisecond-1).UnixMilli())
	events, end, err := h.read(timeMs, uint64(first-1), func(e *counter.Event) bool { return e.TimeMs >= first })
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

// read returns the wanted events of the block that follows position, and the end of that block.
func (h *History) read(a axis, position uint64, wanted func(*counter.Event) bool) ([]counter.Event, mark, error) {
	h.mu.Lock()
	s, end := h.find(a, position), h.tail.to
	h.mu.Unlock()
	if position >= end[a] {
		return nil, end, nil
	}
	if !s.covers(a, position) {
		return nil, mark{}, h.explainGap(a, position)
	}
	b, err := h.readBlock(s, a, position)
	var events []counter.Event
	var e counter.Event
	r := wire.Reader[string]{Data: string(b.events), Err: err}
	for r.Remaining() > 0 {
		if packed.Next(&r, &e); wanted(&e) {
			if events = append(events, e); len(events) == blockEventsMax/16 { // probably most are wanted
				events = slices.Grow(events, blockEventsMax-len(events))
			}
		}
	}
	if err = r.Err; err == nil {
		return events, b.end, nil
	}
	if isLoss(err) {
		err = h.repair(s)
	}
	if err != nil {
		h.report(problemDisk, "cannot read a file", err)
		return nil, mark{}, retryLater("this node cannot read its history (%v)", err)
	}
	return h.read(a, position, wanted)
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

// explainGap returns the error for a position that this node lacks. It is definite only if no other
// member has that position, or if those that do not answer would have deleted it by now.
func (h *History) explainGap(a axis, position uint64) error {
	gaps := h.gaps()
	g := gaps[slices.IndexFunc(gaps, func(g gap) bool { return g.from[a] <= position })]
	lacking := fmt.Sprintf("the changes after revision %d", position)
	if a == timeMs {
		lacking = "all changes since " + counter.TimeText(int64(position+1))
	}
	ids, known := h.cluster.OtherMembers()
	if !known || g.to[a] <= position { // the gap may have been filled meanwhile
		return retryLater("this node does not have %s yet", lacking)
	}
	var unsure error
	for _, id := range ids {
		reply, err := h.ask(id, question{Axis: a, Position: position})
		if err == nil && reply.segment().covers(a, position) {
			return retryLater("this node does not have %s, but %s does", lacking, id)
		}
		if (err != nil || reply.Behind) && !h.expired(g.to) {
			unsure = retryLater("this node does not have %s, and cannot learn yet whether %s does", lacking, id)
		}
	}
	if unsure != nil {
		return unsure
	}
	return counter.Errorf(counter.PositionTooOld, "no node has %s; the history continues after revision %d, at %s; "+
		"list the groups again, or accept the loss and watch with cursor=%[2]d; see --history and --history-bytes-max",
		lacking, g.to[revision], counter.TimeText(int64(g.to[timeMs])))
}

func retryLater(format string, arguments ...any) error {
	err := counter.Errorf(counter.Overloaded, format+"; try another node, or this one later", arguments...)
	err.RetryAfter = time.Second
	return err
}
