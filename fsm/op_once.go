package fsm

import (
	"strconv"

	"tally/counter"
	"tally/internal/state/arithmetic"
)

// Once guards its whole mutation, wherever it stands in it. The IDs are looked up before the first
// operation, and recorded after the last one. So a refused mutation has none to roll back.
//
// Once stores no result for retries. Its ID is in the request.

// repeated returns the refusal for a mutation with an ID that is still remembered, or nil. It does
// not modify the state.
func (s *state) repeated(m *counter.Mutation) *refusal { return s.repeatedAt(m, s.timeMs) }

// repeatedAt is like repeated for a log time that may be later than that of the state.
func (s *state) repeatedAt(m *counter.Mutation, timeMs int64) *refusal {
	for i := range m.Operations {
		o := &m.Operations[i]
		if o.Kind != counter.Once {
			continue
		}
		if deadlineMs := s.ids.deadline(idOfOnce(o)); deadlineMs > timeMs {
			return &refusal{code: counter.AlreadyApplied, operation: i, found: deadlineMs}
		}
	}
	return nil
}

// checkOnce refuses a time that has passed. The ID would be forgotten at once, so each delivery
// would be applied.
func (s step) checkOnce(o *counter.Operation, _ *counter.Outcome) (changed bool, _ *refusal) {
	if deadlineMs := arithmetic.ExpiryTime(&o.Expiry, s.timeMs); deadlineMs <= s.timeMs {
		return false, &refusal{code: counter.InvalidRequest, found: deadlineMs}
	}
	return false, nil
}

// onceEventLevel is the lowest level at which IDs have events. Older nodes could not read them in
// the history.
const onceEventLevel Level = 7

// emitIDs emits an event for each ID of m. They come before the events of the operations, so that a
// consumer can tell those from what has expired at the same revision.
func (s *state) emitIDs(m *counter.Mutation, events *[]counter.Event) {
	for i := range m.Operations {
		if o := &m.Operations[i]; o.Kind == counter.Once && s.level >= onceEventLevel {
			s.emit(events, counter.Event{Kind: counter.Once, Group: o.Group, ID: o.ID, User: m.User})
		}
	}
}

// recordIDs records the IDs of a mutation that was applied.
func (s *state) recordIDs(m *counter.Mutation, outcomes []counter.Outcome) {
	for i := range m.Operations {
		if o := &m.Operations[i]; o.Kind == counter.Once && outcomes[i].Refused == nil {
			var b keyBuffer
			s.ids.record(b.id(idOfOnce(o), s.level), arithmetic.ExpiryTime(&o.Expiry, s.timeMs))
		}
	}
}

// explainOnce explains why Once was refused.
func (r *refusal) explainOnce(o *counter.Operation) *counter.Error {
	id, until := strconv.Quote(o.ID), counter.TimeText(r.found)
	if r.code == counter.AlreadyApplied {
		return counter.Errorf(r.code, "a change with the ID %s was applied before, and the group remembers it until %s; nothing was changed now; do not repeat it", id, until)
	}
	return counter.Errorf(r.code, "the ID %s would be remembered until %s, which has passed; nothing was changed; send a later time, or a duration", id, until).WithParam("ttl")
}
