package service

import (
	"tally/counter"
	"tally/internal/access/identity"
)

// gates are the preconditions that a ban and the rules with "while" add to one mutation. The caller
// never sees them: its outcomes and the indexes in its errors refer to the operations that it sent.
type gates struct {
	ban    counter.Ban // "" for none
	groups []identity.Gate
}

func (s *Service) gatesOf(c *Caller, usage *identity.Usage) gates {
	return gates{s.banOf(c), usage.Gates()}
}

// count returns the number of preconditions.
func (g gates) count() int {
	if g.ban == "" {
		return len(g.groups)
	}
	return 1 + len(g.groups)
}

// guard returns m with the preconditions before its operations, so that a ban, and then a closed group,
// takes precedence over other refusals. The result is atomic even if m is Independent, because a failed
// precondition would otherwise stop nothing.
func (g gates) guard(m *counter.Mutation) *counter.Mutation {
	if g.count() == 0 {
		return m
	}
	guarded := *m
	guarded.Independent, guarded.Batch = false, true // only the errors of a batch name the operation
	guarded.Operations = make([]counter.Operation, 0, g.count()+len(m.Operations))
	if g.ban != "" {
		guarded.Operations = append(guarded.Operations, g.ban.Require())
	}
	for _, gate := range g.groups {
		guarded.Operations = append(guarded.Operations, gate.Require())
	}
	guarded.Operations = append(guarded.Operations, m.Operations...)
	return &guarded
}

// explain turns the error of the guarded mutation, which can be nil, into that of m.
func (g gates) explain(m *counter.Mutation, err *counter.Error) *counter.Error {
	if g.count() == 0 || err == nil || err.Operation == nil {
		return err
	}
	own := *err
	own.Operation = nil
	index := *err.Operation
	if index >= g.count() {
		return at(index-g.count(), m.Batch, &own)
	}
	isUnmet := err.Code == counter.ConditionFailed
	if g.ban != "" { // it concerns all operations, so its errors name none
		if index == 0 && isUnmet {
			return g.ban.Refusal(err)
		} else if index == 0 {
			return &own
		}
		index--
	}
	gate := g.groups[index]
	if isUnmet {
		return at(gate.Operation, m.Batch, gate.Refusal(err))
	}
	return at(gate.Operation, m.Batch, &own)
}
