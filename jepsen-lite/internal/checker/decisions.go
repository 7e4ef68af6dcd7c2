package checker

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"tally/counter"
	"tally/jepsen-lite/history"
)

// A script or a transaction with WATCH is in the log as a decision: its effects, and premises about
// the groups that it has read. The nodes check only the premises. The model also runs the request.

// holds reports whether a premise is true at the current log time.
func (r *replay) holds(p counter.Premise) bool {
	g := r.read(p.Group)
	var data []byte
	if p.Aspect == counter.AspectRevision {
		data, g.counters = binary.AppendUvarint(data, g.modRevision), nil
	}
	for _, c := range g.counters {
		data = append(binary.AppendUvarint(data, uint64(len(c.Key))), c.Key...)
		data = binary.AppendVarint(data, valueOf(g.expires, c.Key))
		if p.Aspect == counter.AspectValues {
			data = binary.AppendVarint(data, c.Value)
		}
	}
	sum := sha256.Sum256(data)
	return counter.Digest(sum[:]) == p.Digest
}

// isRefuted reports whether an entry is a decision with a false premise. It removes only what has
// expired, and its request may run again.
func (r *replay) isRefuted(e *entry, now stamp) bool {
	for _, p := range e.premises() {
		if now.level >= 5 {
			r.publish(e, r.state.settle(p.Group, now))
		}
		if !r.holds(p) {
			return true
		}
	}
	return false
}

func (e *entry) premises() []counter.Premise {
	if d := e.command.Mutation.Decision; d != nil {
		return d.Premises
	}
	return nil
}

// checkDecision runs the request of a decision on the state before it, and compares the effects. It
// returns what the client must be told.
func (r *replay) checkDecision(e *entry, op *history.Op, now stamp) (outcomes []history.Outcome, code string) {
	asked := &op.Parts[0]
	_, outcome, _, code := r.read(asked.Group).change(asked, now)
	var effects []history.Part
	if code == "" {
		effects = []history.Part{{Kind: history.Set, Group: asked.Group, Counters: outcome.Counters, Inherit: true}}
	}
	if !slices.EqualFunc(e.parts, effects, history.Part.Equal) {
		r.result.violationAt(e.at, "entry %d has the effects %v; at that revision, %v with %s has the effects %v", e.index, e.parts, asked, op.Via, effects)
	}
	return []history.Outcome{outcome}, code
}

// onlyReads reports whether a request is a transaction with WATCH whose entries have no effects. Nodes
// repeat it like a read, so it may be in the log several times, even if it fails in the end.
func (r *replay) onlyReads(o *history.Operation) bool {
	return o.Op.Via == history.Watch && !slices.ContainsFunc(r.of[o.ID], func(e *entry) bool { return len(e.parts) > 0 })
}

// sameRequest reports whether two entries ask for the same. Two runs of a script can have different
// effects.
func sameRequest(a, b *entry) bool {
	x, y := a.command.Mutation.Decision, b.command.Mutation.Decision
	if x != nil || y != nil {
		return x != nil && y != nil && x.Request == y.Request
	}
	return slices.EqualFunc(a.parts, b.parts, history.Part.Equal)
}
