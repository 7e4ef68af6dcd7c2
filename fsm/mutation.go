package fsm

import (
	"slices"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/internal/state/arithmetic"
)

// scratch is memory that mutations reuse.
type scratch struct {
	cells   groups.Cells
	bytes   []byte
	undo    []undo
	results results
	// confirmed belongs to the current mutation.
	confirmed []confirmation
	// prefetched is never read. It keeps the compiler from removing Store.Prefetch.
	prefetched byte
}

// undo is a group as it was before an operation.
type undo struct {
	name   groups.Name
	before groups.Group
}

// mutate applies the operations of m in order and atomically. If m is Independent, refused
// operations are skipped instead. Each operation and its condition see the effects of earlier
// operations. In particular, a group changed earlier in m already has m's revision as its
// modRevision.
//
// mutate first removes all that has expired in the groups that the mutation names. It stays
// removed even if the mutation is refused. A mutation that repeats an ID does nothing at all.
func (s *state) mutate(m *counter.Mutation, events *[]counter.Event) ([]counter.Outcome, *refusal) {
	if refusal := s.repeated(m); refusal != nil {
		return nil, refusal
	}
	for i := range m.Operations {
		s.expireAll(m.Operations[i].Group, events)
	}
	kept := s.keepChanges(events)
	changed, deleted := named(m)
	if len(m.Operations) > 1 {
		s.scratch.prefetched = s.groups.Prefetch(m.Operations)
	}
	outcomes := s.scratch.results.outcomes.take(len(m.Operations))
	results := s.scratch.results.counters.take(changed) // backing array for the Counters of all outcomes
	if events != nil {
		*events = slices.Grow(*events, changed+deleted)
	}
	s.emitIDs(m, events)
	s.scratch.confirmed = reuse(s.scratch.confirmed)
	passed := false // an earlier operation may have set a deadline that has passed
	for i := range m.Operations {
		operation := &m.Operations[i]
		// The operations of a decision were computed for the earlier time at which its program ran.
		if passed && s.level >= overdueLevel && m.Decision == nil {
			s.expireAll(operation.Group, events)
		}
		passed = passed || operation.Expiry.Rule == counter.ExpireAt && operation.Expiry.Ms <= s.timeMs
		if count := len(operation.Counters); count > 0 {
			outcomes[i].Counters, results = results[:count:count], results[count:]
		}
		if refusal := (step{s, m.User, events}).apply(operation, &outcomes[i]); refusal != nil {
			s.rollBack()
			if events != nil {
				*events = (*events)[:kept]
			}
			if m.Independent {
				outcomes[i] = counter.Outcome{Group: operation.Group, Refused: refusal.explainOperation(operation)}
				continue
			}
			refusal.operation = i
			return nil, refusal
		}
		if m.Independent {
			kept = s.keepChanges(events)
		}
	}
	s.recordIDs(m, outcomes)
	s.recordConfirmed()
	return outcomes, nil
}

// keepChanges commits the changes made so far, so that rollBack does not undo them. It returns the
// current number of events.
func (s *state) keepChanges(events *[]counter.Event) int {
	s.scratch.undo = reuse(s.scratch.undo)
	s.holds.keep()
	s.contributions.keep()
	s.ids.keep()
	if events == nil {
		return 0
	}
	return len(*events)
}

// named returns how many counters the operations of m change and how many keys they delete.
// Operations that delete all counters of a group do not count.
func named(m *counter.Mutation) (changed, deleted int) {
	for i := range m.Operations {
		changed += len(m.Operations[i].Counters)
		deleted += len(m.Operations[i].Keys)
	}
	return changed, deleted
}

// rollBack restores every changed group and share, starting with the last change.
func (s *state) rollBack() {
	for _, u := range slices.Backward(s.scratch.undo) {
		name, g := u.name, u.before
		s.put(name, s.groups.Get(name), g)
	}
	s.scratch.undo = reuse(s.scratch.undo)
	s.holds.rollBack()
	s.contributions.rollBack()
	s.ids.rollBack()
}

// A step applies the operations of one mutation. The methods for each family are in op_*.go.
type step struct {
	*state
	user   string
	events *[]counter.Event // may be nil
}

// apply applies one operation, fills in its outcome, and emits its events. outcome.Counters already
// has the length of o.Counters.
func (s step) apply(o *counter.Operation, outcome *counter.Outcome) (refused *refusal) {
	name := groups.NameOf(o.Group)
	old := s.groups.Get(name)
	if found := old.ModRevision(); o.Condition.Checked && o.Condition.ModRevision() != found {
		return &refusal{code: counter.RevisionMismatch, found: int64(found)}
	}
	if s.level >= 8 && arithmetic.HasStaleDeadline(o, s.timeMs) {
		return &refusal{code: staleDeadline, found: s.timeMs}
	}
	if refusal := s.checkConfirmed(o, s.timeMs); refusal != nil {
		return refusal
	}
	outcome.Group = o.Group
	s.scratch.cells.Unpack(old)
	if o.Bounds.Clamp {
		outcome.Applied = make(map[string]int64, len(o.Counters))
	}
	changed, refused := families[o.Kind].apply(s, o, outcome)
	if outcome.Changed = changed && o.Keep != 0; changed {
		s.store(name, old)
	}
	return refused
}

// store packs the changed counters and replaces the old group.
func (s *state) store(name groups.Name, old groups.Group) {
	s.scratch.undo = append(s.scratch.undo, undo{name: name, before: old})
	s.put(name, old, s.groups.Pack(name, old, &s.scratch.cells, s.appliedIndex))
}

// emit gives an event the current revision and time, and appends it unless events is nil. It
// removes the fields that the active level lacks.
func (s *state) emit(events *[]counter.Event, event counter.Event) {
	if events != nil {
		event.Revision, event.TimeMs = s.appliedIndex, s.timeMs
		if s.level >= previousLevel {
			event.HasPrevious = event.Kind == counter.Set || event.Kind == counter.Delete
			event.HasContribution = event.Contributor != ""
		} else {
			event.Previous, event.Contribution = 0, 0
		}
		*events = append(*events, event)
	}
}
