package watch

import (
	"testing"
	"time"

	"tally/counter"
	"tally/internal/overload/admission"
)

// Each revision has one event, at that many seconds.
func TestExpiredEventsLeaveTheHub(t *testing.T) {
	const last = 3 * expireRecordsAtOnce
	var h *Hub
	h = Open(Config{State: func(group string, _ []string) counter.Reading {
		return counter.Reading{Group: group, Revision: h.Published()}
	}})
	defer h.Close()
	publish := func(revision uint64) {
		h.Publish(revision, []counter.Event{{Revision: revision, Kind: counter.Set, Group: "a", Key: "n", TimeMs: int64(revision) * 1000}})
	}
	expect := func(after uint64, changes int, reset bool) {
		t.Helper()
		w, err := h.Watch(t.Context(), admission.Class(0), after, Selection{Group: "a"})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		if batch, err := w.Poll(); err != nil || len(batch.Changes) != changes || changes > 0 && (batch.Changes[0].Reset != nil) != reset {
			t.Errorf("after %d: got %+v, %v", after, batch, err)
		}
	}
	for revision := range uint64(last) {
		publish(revision + 1)
	}
	expect(0, last, false)

	h.Expire(time.Unix(last-1, 0))
	expect(last-2, 2, false)
	expect(last-3, 1, true)

	h.Expire(time.Unix(last+5, 0))
	expect(last, 0, false) // it has missed nothing
	h.index.mu.Lock()
	h.trimIndex() // the waker may have had the lock
	if h.ring.oldest.Load() != nil || h.ring.buffer != nil || h.index.last != nil || h.groups.Load() != 0 {
		t.Error("the hub still refers to an event or a group")
	}
	h.index.mu.Unlock()

	publish(last + 4) // as after a restart
	expect(last, 1, true)
	publish(last + 5)
	expect(last+4, 1, false)
}
