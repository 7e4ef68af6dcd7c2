package watch

import "tally/counter"

// SetContact says whether this node keeps up with its cluster. Without contact, a watcher gets the
// events that the node has, and then an error, so that its client moves to a node that has more.
func (h *Hub) SetContact(current bool) {
	if wasCutOff := h.cutOff.Swap(!current); !current && !wasCutOff {
		h.waker.wakeAll()
		h.live.LoseContact()
	}
}

// CheckContact returns counter.NoLeader if this node has lost contact with its cluster.
func (h *Hub) CheckContact() error {
	if h.cutOff.Load() {
		return lostContact()
	}
	return nil
}

func lostContact() error {
	return unavailable(counter.NoLeader, "this node has lost contact with its cluster")
}
