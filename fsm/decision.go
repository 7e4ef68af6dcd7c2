package fsm

import (
	"encoding/binary"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/internal/encoding/wire"
)

// DecisionLevel is the lowest level with decisions, the options Inherit and Whole, and escaped IDs.
const DecisionLevel Level = 4

// A decision follows the operations of its mutation:
//
//	number of premises uvarint, then each: group text, aspect byte, digest 16 bytes;
//	  level 9: for an aspect about shares, key text in place of the digest
//	only with an idempotency key: digest of the request 16 bytes, reply text
//
// In the idempotency table, its result is the reply, or nothing if it was refused.
const premiseBytesMin = 3

func appendDecision(dst []byte, m *counter.Mutation) []byte {
	d := m.Decision
	dst = binary.AppendUvarint(dst, uint64(len(d.Premises)))
	for i := range d.Premises {
		p := &d.Premises[i]
		dst = append(wire.AppendText(dst, p.Group), byte(p.Aspect))
		if p.Aspect.IsAboutShares() {
			dst = wire.AppendText(dst, p.Key)
		} else {
			dst = append(dst, p.Digest[:]...)
		}
	}
	if m.IdempotencyKey == "" {
		return dst
	}
	return wire.AppendText(append(dst, d.Request[:]...), d.Reply)
}

func (r *reader) decision(m *counter.Mutation) *counter.Decision {
	d := new(counter.Decision)
	if count := r.Count(premiseBytesMin); count > 0 {
		d.Premises = make([]counter.Premise, count)
	}
	for i := range d.Premises {
		p := &d.Premises[i]
		p.Group, p.Aspect = r.Text(), counter.Aspect(r.Byte())
		if p.Aspect < counter.AspectShape || p.Aspect > counter.AspectUnshared {
			r.Failf("aspect %d is unknown", p.Aspect)
		}
		if p.Aspect.IsAboutShares() {
			p.Key = r.Text()
		} else {
			copy(p.Digest[:], r.Take(uint64(len(p.Digest))))
		}
	}
	if m.IdempotencyKey != "" {
		copy(d.Request[:], r.Take(uint64(len(d.Request))))
		d.Reply = r.Text()
	}
	return d
}

const decisionInUse = "the transaction conflicts with the holds or contributions of a counter; nothing was changed"

// decide applies a mutation with a decision, if its premises hold. Reads and premises both leave out
// the counters that have expired, so one that expires on the way to the log refutes a premise.
func (s *state) decide(m *counter.Mutation, events *[]counter.Event) *Applied {
	for i := range m.Decision.Premises {
		p := &m.Decision.Premises[i]
		if s.level >= overdueLevel {
			s.expireAll(p.Group, events)
		}
		if p.Aspect.IsAboutShares() {
			if s.hasShares(p) {
				return s.answer(counter.Errorf(counter.CounterInUse, decisionInUse))
			}
			continue
		}
		found := s.groups.Get(groups.NameOf(p.Group)).Read(p.Group, nil, s.appliedIndex, s.timeMs)
		if found.Digest(p.Aspect) != p.Digest {
			return s.answer(counter.Errorf(counter.RevisionMismatch, "a group has changed since the transaction read it"))
		}
	}
	outcomes, refusal := s.mutate(m, events)
	switch {
	case refusal == nil:
	case refusal.code == heldOutOfBounds: // the program has checked the bounds, but does not see holds
		return s.answer(counter.Errorf(counter.CounterInUse, decisionInUse))
	case refusal.code == staleDeadline: // the next run reports that itself
		return s.answer(counter.Errorf(counter.RevisionMismatch, "a deadline has passed since the transaction ran"))
	}
	return s.answerMutation(m, outcomes, refusal)
}

// decideOnce is decide for the first attempt with an idempotency key. After a false premise, the program
// runs again with the same key. The only other refusal is CounterInUse, because a program does not see
// shares. That error reaches the sender, so it must hold for all attempts.
func (s *state) decideOnce(f *fingerprint, m *counter.Mutation, events *[]counter.Event) *Applied {
	applied := s.decide(m, events)
	if applied.Err == nil {
		s.idempotency.remember(f, s.timeMs, s.level, entry{revision: s.appliedIndex, result: []byte(m.Decision.Reply)})
	} else if applied.Err.Code == counter.CounterInUse {
		s.idempotency.remember(f, s.timeMs, s.level, entry{revision: s.appliedIndex, refused: true})
	}
	return applied
}

// replayDecision returns the stored result of a decision. It cannot name a refused counter, because a
// retry has no operations.
func (e *entry) replayDecision() *Applied {
	if e.refused {
		return &Applied{Err: &counter.Error{Code: counter.CounterInUse, Revision: e.revision, Replayed: true, Detail: decisionInUse}}
	}
	return &Applied{Result: counter.Result{Revision: e.revision, Replayed: true, Reply: string(e.result)}}
}
