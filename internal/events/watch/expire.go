package watch

import "time"

// expireRecordsAtOnce limits how long Publish can wait for Expire.
const expireRecordsAtOnce = 64

// Expire drops the events from before a time, and makes Publish discard such events from now on.
// A node publishes them when it applies its log again after a restart. Watchers miss expired events
// like those that no longer fit into the ring.
func (h *Hub) Expire(before time.Time) {
	h.expiredBeforeMs.Store(before.UnixMilli())
	for more := true; more; {
		more = h.dropExpired()
	}
}

// dropExpired drops some expired records, and reports whether there may be more.
func (h *Hub) dropExpired() (more bool) {
	h.writing.Lock()
	defer h.writing.Unlock()
	count := 0
	for ; count < expireRecordsAtOnce; count++ {
		r := h.ring.oldest.Load()
		if r == nil || !h.isExpired(r.timeMs) {
			break
		}
		h.lastExpired.Store(r.revision)
		h.dropOldest()
	}
	if count > 0 {
		h.updateIndex()
	}
	return count == expireRecordsAtOnce
}

func (h *Hub) isExpired(timeMs int64) bool { return timeMs < h.expiredBeforeMs.Load() }
