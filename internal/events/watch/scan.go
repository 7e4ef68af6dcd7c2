package watch

import (
	"tally/counter"
	"tally/internal/events/packed"
)

// A localHistory is a History on this node's disk; see package history.
type localHistory interface {
	Scan(position uint64, visit func(packed.Block))
	CompleteSince() int64
}

// Scan visits the next few blocks of the history after a position from Seek. The first block can
// begin before the position. A block's bytes are valid only during the visit. Scan visits no block if it
// fails, or if the position is the end of the history.
func (h *Hub) Scan(position uint64, visit func(packed.Block)) error {
	if err := h.refusal(); err != nil {
		return err
	}
	visited := false
	if local, ok := h.config.History.(localHistory); ok {
		local.Scan(position, func(b packed.Block) { visited = true; visit(b) })
	}
	if visited {
		return nil
	}
	events, upTo, err := h.config.History.Read(position, "")
	if err != nil || upTo <= position {
		return err
	}
	b, before := packed.Block{Revision: upTo}, new(counter.Event)
	for i := range events {
		b.Events, before = packed.Append(b.Events, &events[i], before), &events[i]
	}
	b.TimeMs = before.TimeMs
	visit(b)
	return nil
}

// CompleteSince returns a log time from which the history lacks no event, or 0 if this node keeps none.
func (h *Hub) CompleteSince() int64 {
	if local, ok := h.config.History.(localHistory); ok {
		return local.CompleteSince()
	}
	return 0
}
