package service

import "tally/counter"

// warnOfRenewedHold logs the first batch that renews its own hold. Such a batch is valid, but is
// usually a cart whose lines were meant to add up.
func (s *Service) warnOfRenewedHold(c *Caller, m *counter.Mutation) {
	if len(m.Operations) < 2 || s.holdWarned.Load() {
		return
	}
	o, key := findRenewedHold(m.Operations)
	if o == nil {
		return
	}
	if warned := s.holdWarned.Swap(true); warned {
		return
	}
	s.config.Logger.Warn("a batch holds a counter twice under one hold ID, so only the last amount is held; "+
		"send the sum in one operation (this is logged only once)",
		"group", o.Group, "key", key, "hold", o.Hold, "caller", c.Principal.User, "request_id", c.RequestID)
}

// findRenewedHold returns the first operation that replaces the amount which an earlier one holds,
// and the counter's key. It returns nil if there is none.
func findRenewedHold(operations []counter.Operation) (*counter.Operation, string) {
	type holdID struct{ group, hold string }
	heldKeys := make(map[holdID]map[string]bool)
	for i := range operations {
		o := &operations[i]
		if o.Hold == "" {
			continue
		}
		id := holdID{o.Group, o.Hold}
		if o.Kind == counter.Confirm || o.Kind == counter.Release {
			delete(heldKeys, id)
			continue
		}
		if heldKeys[id] == nil {
			heldKeys[id] = make(map[string]bool)
		}
		for _, c := range o.Counters {
			if heldKeys[id][c.Key] {
				return o, c.Key
			}
			heldKeys[id][c.Key] = true
		}
	}
	return nil, ""
}
