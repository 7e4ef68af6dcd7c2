package service

import (
	"tally/counter"
	"tally/internal/access/identity"
)

// gates are the preconditions that rules with "while" add to one mutation. The caller never sees
// them: its outcomes and the indexes in its errors refer to the operations that it sent.
type gates []identity.Gate

// guard returns m with the preconditions before its operations, so that a closed group takes
// precedence over other refusals. The result is atomic even if m is Independent, because a failed
// precondition would otherwise stop nothing.
func (g gates) guard(m *counter.Mutation) *counter.Mutation {
	if len(g) == 0 {
		return m
	}
	guarded := *m
	guarded.Independent, guarded.Batch = false, true // only the errors of a batch name the operation
	guarded.Operations = make([]counter.Operation, 0, len(g)+len(m.Operations))
	for _, gate := range g {
		guarded.Operations = append(guarded.Operations, gate.Require())
	}
	guarded.Operations = append(guarded.Operations, m.Operations...)
	return &guarded
}

// explain turns the error of the guarded mutation, which can be nil, into that of m.
func (g gates) explain(m *counter.Mutation, err *counter.Error) *counter.Error {
	if len(g) == 0 || err == nil || err.Operation == nil {
		return err
	}
	index := *err.Operation
	if index < len(g) && err.Code == counter.ConditionFailed {
		return at(g[index].Operation, m.Batch, g[index].Refusal(err))
	}
	own := *err
	own.Operation = nil
	if index < len(g) {
		return at(g[index].Operation, m.Batch, &own)
	}
	return at(index-len(g), m.Batch, &own)
}
