package fsm

import (
	"fmt"
	"strconv"
	"strings"

	"tally/counter"
)

// Require changes nothing, and stores no result for retries. Its modRevision is the Condition that
// any operation can have. As for the premises of a decision, what has expired is removed first.

// require tests the counters in the scratch memory, or a user's contributions to them.
func (s step) require(o *counter.Operation, outcome *counter.Outcome) (changed bool, _ *refusal) {
	outcome.Counters = nil
	for _, c := range o.Counters {
		if refused := s.requireWithin(o, c.Key, counter.Bounds{}.WithMin(c.Value).WithMax(c.Value)); refused != nil {
			return false, refused
		}
	}
	for _, key := range o.Keys {
		if refused := s.requireWithin(o, key, o.Bounds); refused != nil {
			return false, refused
		}
	}
	if !o.All {
		return false, nil
	}
	for _, cell := range s.scratch.cells.List() {
		if refused := s.requireWithin(o, cell.Key, o.Bounds); refused != nil {
			return false, refused
		}
	}
	return false, nil
}

func (s step) requireWithin(o *counter.Operation, key string, b counter.Bounds) *refusal {
	at, exists := s.scratch.cells.Find(key)
	value := s.scratch.cells.ValueAt(at, exists)
	if o.Contributor != "" {
		value = s.contributions.get(counter.Name{Group: o.Group, Key: key}, o.Contributor).amount
	}
	if b.HasMin && value < b.Min() || b.HasMax && value > b.Max() {
		refused := &refusal{code: counter.ConditionFailed, key: strings.Clone(key), found: value, existence: counterMissing}
		if exists {
			refused.existence = counterExists
		}
		return refused
	}
	return nil
}

// explainRequire explains why Require was refused.
func (r *refusal) explainRequire(o *counter.Operation) *counter.Error {
	err := &counter.Error{Code: counter.ConditionFailed, Key: r.key, Value: r.found}
	subject, state := "the counter "+strconv.Quote(r.key), fmt.Sprint("is ", r.found)
	switch {
	case r.code == counter.RevisionMismatch:
		subject, err.Param = "the modRevision", "modRevision"
	case o.Contributor != "":
		subject = "the contribution of " + strconv.Quote(o.Contributor) + " to " + subject
	case r.existence == counterMissing:
		state = "does not exist or has expired"
	case r.existence == existenceUnknown && r.found == 0:
		state = "is 0 or does not exist"
	}
	err.Detail = fmt.Sprintf("%s of the group %q %s, and %s is required; nothing was changed", subject, o.Group, state, r.required(o))
	return err
}

// required describes the value that o would have accepted.
func (r *refusal) required(o *counter.Operation) string {
	if r.code == counter.RevisionMismatch {
		return fmt.Sprint(o.Condition.ModRevision())
	}
	for _, c := range o.Counters {
		if c.Key == r.key {
			return fmt.Sprint(c.Value)
		}
	}
	if o.Bounds.HasMin && r.found < o.Bounds.Min() {
		return fmt.Sprint("at least ", o.Bounds.Min())
	}
	return fmt.Sprint("at most ", o.Bounds.Max())
}
