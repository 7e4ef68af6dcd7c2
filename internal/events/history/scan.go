package history

import (
	"errors"
	"slices"
	"sync"

	"tally/counter"
	"tally/internal/events/packed"
)

// One Scan reads up to scanBlocksMax blocks, and ends early when they have scanBytes. That takes about
// half a millisecond.
const (
	scanBlocksMax = 16
	scanBytes     = 256 << 10
)

// scanBuffers holds decompressed blocks. Without it, a scan would make gigabytes of garbage.
var scanBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Scan visits the block that follows position, and a few after it. A block's bytes are valid only
// during the visit. Scan is faster than Read, but reads only intact blocks of this node. If it visits
// none, call Read, which borrows, repairs and reports.
func (h *History) Scan(position uint64, visit func(packed.Block)) {
	h.mu.Lock()
	s := h.find(revision, position)
	h.mu.Unlock()
	if !s.covers(revision, position) || s.checkKept(revision, position) != nil {
		return
	}
	size := 0
	next := func(b block) (more bool) {
		visit(packed.Block{Events: b.events, Revision: b.end[revision], TimeMs: int64(b.end[timeMs])})
		size += len(b.events)
		return size < scanBytes
	}
	if s.blocks == nil {
		h.scanFile(s, position, next)
		return
	}
	blocks := s.blocks[slices.IndexFunc(s.blocks, func(b block) bool { return b.end[revision] > position }):]
	for _, b := range blocks[:min(len(blocks), scanBlocksMax)] {
		if !next(b) {
			return
		}
	}
}

func (h *History) scanFile(s *segment, position uint64, next func(block) (more bool)) {
	extents, err := h.readHeader(s)
	if err != nil {
		return
	}
	extents = extents[slices.IndexFunc(extents, func(e extent) bool { return e.end[revision] > position }):]
	start := extents[0].offset
	extents = slices.DeleteFunc(extents[:min(len(extents), scanBlocksMax)], func(e extent) bool { return e.offset-start >= scanBytes })
	last := extents[len(extents)-1]
	length := last.offset + last.length - start
	frames, err := h.config.Files.Read(s.file, start, length)
	if err != nil || int64(len(frames)) != length {
		return
	}
	buffer := scanBuffers.Get().(*[]byte)
	defer scanBuffers.Put(buffer)
	for _, e := range extents {
		frame := frames[e.offset-start:][:e.length]
		if checksum(frame) != e.checksum {
			return
		}
		if *buffer, err = h.decoder.DecodeAll(frame, (*buffer)[:0]); err != nil || !next(block{e.end, *buffer}) {
			return
		}
	}
}

// CompleteSince returns a log time from which no event is known to be lost. Unlike Oldest, it takes
// into account a gap in the middle that no other member can fill.
func (h *History) CompleteSince() int64 {
	gaps := h.gaps()
	for _, g := range gaps[:len(gaps)-1] {
		_, _, err := h.readInGap(revision, g.to[revision]-1, func(*counter.Event) bool { return false })
		if errors.Is(err, counter.PositionTooOld) {
			return int64(g.to[timeMs]) + 1
		}
	}
	return int64(gaps[len(gaps)-1].to[timeMs]) + 1
}
