package watch

import (
	"time"

	"tally/counter"
)

// History has old events. Its errors are
// counter.PositionTooOld for a gap, and counter.Overloaded if another node may be able to help.
type History interface {
	// The hub passes on its calls of Publish and Restored, before any watcher sees their effect.
	Publish(revision uint64, events []counter.Event)
	Restored(revision uint64)
	// Read returns all events in groups with the prefix from after position to upTo, which is
	// greater. It does a bounded amount of work.
	Read(position uint64, prefix string) (events []counter.Event, upTo uint64, err error)
	// Seek returns the position before the first event at or after a time.
	Seek(since time.Time) (position uint64, err error)
}

// Seek is History.Seek. Without a history, the error is counter.PositionTooOld.
func (h *Hub) Seek(since time.Time) (uint64, error) {
	if h.config.History == nil {
		return 0, counter.Errorf(counter.PositionTooOld, "this node has no history in which to find a time; run the nodes with --history")
	}
	return h.config.History.Seek(since)
}

// HistoryStart returns the revision and the log time after which this node's history begins. ok is
// false if it has none.
func (h *Hub) HistoryStart() (revision uint64, timeMs int64, ok bool) {
	if history, ok := h.config.History.(interface{ Oldest() (uint64, int64) }); ok {
		revision, timeMs = history.Oldest()
	}
	return revision, timeMs, timeMs > 0
}

// historyReadsMax limits the reads of one Poll, for a prefix with few events in a long history.
const historyReadsMax = 64

// needsHistory reports whether the watcher is behind the ring, and can read the history instead.
func (w *Watcher) needsHistory() bool {
	return w.hub.config.History != nil && len(w.subscriptions) == 1 && w.subscriptions[0].chain == w.hub.all && w.subscriptions[0].needsReset
}

// pollHistory returns the next batch from the history. The batch can be empty, but its position
// always advances. It ends before a gap, so that the next Poll reports the gap.
func (w *Watcher) pollHistory() (Batch, error) {
	h, s, start := w.hub, &w.subscriptions[0], w.position
	var changes []Change
	for reads, count := 0, 0; reads < historyReadsMax && count < w.batchEventsMax && s.needsReset; reads++ {
		events, upTo, err := h.config.History.Read(w.position, s.prefix)
		if err != nil && w.position == start {
			return Batch{}, err
		} else if err != nil {
			break
		}
		// After a restart the history is ahead of the hub.
		upTo = min(upTo, max(h.published.Load(), h.missing.Load()))
		runs := make([]run, len(events))
		for len(events) > 0 && events[0].Revision <= upTo {
			end := endOfRun(events, 0)
			runs[0].revision, runs[0].events = events[0].Revision, events[:end:end]
			changes = s.appendRun(changes, &runs[0], h)
			runs, events, count = runs[1:], events[end:], count+end
		}
		// The chain has remembered what it drops since Watch, so findGaps notices later losses.
		w.position, s.needsReset, s.last = upTo, upTo < h.dropped.Load(), nil
	}
	if len(changes) == 0 && !s.needsReset {
		return w.Poll()
	}
	w.signal()
	return Batch{Position: w.position, Changes: changes, More: true}, nil
}
