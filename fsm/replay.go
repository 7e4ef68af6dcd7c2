package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/internal/encoding/wire"
	"tally/internal/state/arithmetic"
)

// The idempotency table stores only the parts of a result that the request does not contain. A
// retry repeats the request, which supplies the remaining parts.
//
// The result of an applied request has that of each operation, in order; see op_*.go. With keep, it
// begins with a byte: 1 if something was changed, else 0.
//
// If any named counter expires, the expiry time of each counter follows as uvarint, 0 for never.
//
// So a result has at most 32 bytes for each counter or key that the request names, and one for each
// operation. This keeps one user from filling the table with large results.
//
// The result of a refused request:
//
//	code byte            1 out_of_range, 2 too_many_counters, 3 revision_mismatch, 4 out_of_bounds,
//	                     5 hold_not_found, 6 counter_not_found, 7 too_many_contributors,
//	                     8 out_of_bounds of a contribution; level 6: 9 already_applied,
//	                     10 invalid_request of a once whose time has passed; level 7: 11 condition_failed;
//	                     level 8: 12 invalid_request of a stale deadline, 13 hold_confirmed, 14 counter_in_use,
//	                     15 invalid_request of a best score of 0; level 9: 16 out_of_bounds after a release of holds
//	operation uvarint    index of the refused operation
//	counter uvarint      index of the refused counter in the operation
//	found varint         out_of_range, out_of_bounds: the value that the counter or contribution had,
//	                     or for a confirm how much was held;
//	                     revision_mismatch: the group's modRevision;
//	                     counter_not_found: how many counters the group had;
//	                     of a once: the deadline of the ID; condition_failed: the value that was tested;
//	                     of a stale deadline: log time; hold_confirmed: the deadline of the ID;
//	                     counter_in_use: the number of holds; 0 for contributions and for a delete
//	key text             only for condition_failed, because a require of all counters names none
//	expiry uvarint       level 8, only with flagExpires: when the counter that was out of bounds expires

// refusal is the reason why the state refused a mutation. It has no text, so that storing it
// takes only a few bytes.
type refusal struct {
	code      counter.Code
	operation int    // position in the mutation
	counter   int    // position in the operation; not for revision_mismatch, hold_not_found and a once
	found     int64  // depends on code; see the format above
	key       string // only for condition_failed
	expiresMs int64  // of the counter that would have crossed a bound; 0 for never
	// existence is that of the counter of a condition_failed. It is not stored, so a retry does not know it.
	existence existence
}

type existence uint8

const (
	existenceUnknown existence = iota
	counterExists
	counterMissing
)

// explain converts r into the error that is returned to the sender of m. It never advises another
// value or "clamp": a bound can be the guard that keeps a batch from counting twice.
func (r *refusal) explain(m *counter.Mutation) *counter.Error {
	err := r.explainOperation(&m.Operations[r.operation])
	if m.Batch {
		err.Operation = new(r.operation)
	}
	return err
}

func (r *refusal) explainOperation(o *counter.Operation) *counter.Error {
	switch asked := o.Condition.ModRevision(); {
	case r.code == staleDeadline:
		return arithmetic.StaleDeadline(o, r.found)
	case r.code == counter.HoldConfirmed:
		return r.explainConfirmed(o)
	case r.code != counter.RevisionMismatch, o.Kind == counter.Require: // it reports a mismatch as its own failure
		return families[o.Kind].explain(r, o)
	case r.found == 0:
		return counter.Errorf(r.code, "the group has no counters, and modRevision %d was asked for; read the group again, and retry if the change still applies", asked)
	case asked == 0:
		return counter.Errorf(r.code, "the group exists already, with modRevision %d; read it, and send its modRevision to change it", r.found)
	default:
		return counter.Errorf(r.code, "the group's modRevision is %d, and %d was asked for; read the group again, and retry if the change still applies", r.found, asked)
	}
}

// outOfBounds returns the error OutOfBounds, with the refused counter of o and the value that was found.
func (r *refusal) outOfBounds(o *counter.Operation, format string, arguments ...any) *counter.Error {
	err := counter.Errorf(counter.OutOfBounds, format, arguments...)
	err.Key, err.Value, err.ExpiresMs = o.Counters[r.counter].Key, r.found, r.expiresMs
	return err
}

// staleDeadline is the refusal for arithmetic.HasStaleDeadline. Callers get InvalidRequest.
const staleDeadline counter.Code = "stale_deadline"

// refusalCodes has the codes by their numbers in a result. Never reorder or reuse them.
var refusalCodes = [...]counter.Code{
	1:  counter.OutOfRange,
	2:  counter.TooManyCounters,
	3:  counter.RevisionMismatch,
	4:  counter.OutOfBounds,
	5:  counter.HoldNotFound,
	6:  counter.CounterNotFound,
	7:  counter.TooManyContributors,
	8:  contributionOutOfBounds,
	9:  counter.AlreadyApplied,
	10: counter.InvalidRequest,
	11: counter.ConditionFailed,
	12: staleDeadline,
	13: counter.HoldConfirmed,
	14: counter.CounterInUse,
	15: zeroIsBest,
	16: heldOutOfBounds,
}

func (r *refusal) append(dst []byte) []byte {
	dst = append(dst, byte(slices.Index(refusalCodes[:], r.code)))
	dst = binary.AppendUvarint(dst, uint64(r.operation))
	dst = binary.AppendUvarint(dst, uint64(r.counter))
	dst = binary.AppendVarint(dst, r.found)
	if r.code == counter.ConditionFailed {
		dst = wire.AppendText(dst, r.key)
	}
	if r.expiresMs != 0 {
		dst = binary.AppendUvarint(dst, uint64(r.expiresMs))
	}
	return dst
}

// appendOutcomes appends the result of m.
func appendOutcomes(dst []byte, m *counter.Mutation, outcomes []counter.Outcome) []byte {
	for i := range outcomes {
		o, outcome := &m.Operations[i], &outcomes[i]
		if o.Keep != 0 {
			dst = append(dst, flag(outcome.Changed, 1))
		}
		if appendResult := families[o.Kind].appendResult; appendResult != nil {
			dst = appendResult(dst, o, outcome)
		}
	}
	return dst
}

// appendExpiries appends the expiry times of all counters in outcomes, if any counter has an
// expiry. It reports whether it appended them.
func appendExpiries(dst []byte, outcomes []counter.Outcome) (_ []byte, expires bool) {
	for i := range outcomes {
		expires = expires || outcomes[i].Expires != nil
	}
	if !expires {
		return dst, false
	}
	for i := range outcomes {
		for _, c := range outcomes[i].Counters {
			dst = binary.AppendUvarint(dst, uint64(outcomes[i].Expires[c.Key]))
		}
	}
	return dst, true
}

// expiries is the inverse of appendExpiries.
func (r *reader) expiries(outcomes []counter.Outcome) {
	for i := range outcomes {
		for _, c := range outcomes[i].Counters {
			outcomes[i].Expires = groups.AddExpiry(outcomes[i].Expires, c.Key, int64(r.Uvarint()))
		}
	}
}

// replay rebuilds the stored result for m, which must be a retry of the entry's request.
func (e *entry) replay(m *counter.Mutation) *Applied {
	r := newReader(string(e.result))
	var (
		refusal  *refusal
		outcomes []counter.Outcome
	)
	if e.refused {
		refusal = new(r.refusal(m))
	} else {
		outcomes = r.outcomes(m)
	}
	switch {
	case e.expires && e.refused:
		refusal.expiresMs = int64(r.Uvarint())
	case e.expires:
		r.expiries(outcomes)
	}
	err := r.End()
	switch {
	case err != nil:
		// Only a bug can cause this, because the entry is checksummed and matches the request.
		// Report an internal error rather than guess the result.
		return &Applied{Err: &counter.Error{Code: counter.Internal, Revision: e.revision,
			Detail: fmt.Sprintf("the result of an earlier attempt cannot be read (%v); read the counters", err)}}
	case e.refused:
		refused := refusal.explain(m)
		refused.Revision, refused.Replayed = e.revision, true
		return &Applied{Err: refused}
	}
	return &Applied{Result: counter.Result{Revision: e.revision, Outcomes: outcomes, Replayed: true}}
}

// refusal decodes the stored refusal of an earlier attempt at m.
func (r *reader) refusal(m *counter.Mutation) refusal {
	var found refusal
	if code := int(r.Byte()); code > 0 && code < len(refusalCodes) {
		found.code = refusalCodes[code]
	} else {
		r.Failf("refusal %d is unknown", code)
	}
	operation, at := r.Uvarint(), r.Uvarint()
	found.found = r.Varint()
	if found.code == counter.ConditionFailed {
		found.key = r.Text()
	}
	if r.Err != nil {
		return refusal{}
	}
	if operation >= uint64(len(m.Operations)) {
		r.Failf("operation %d of %d was refused", operation, len(m.Operations))
		return refusal{}
	}
	found.operation = int(operation)
	if found.code == counter.HoldNotFound && !m.Operations[operation].Kind.Info().EndsHold {
		r.Failf("operation %d ends no hold, but was refused for a missing one", operation)
		return refusal{}
	}
	if kind := m.Operations[operation].Kind; found.code == counter.RevisionMismatch || found.code == counter.HoldNotFound ||
		found.code == counter.HoldConfirmed || kind == counter.Delete || kind.Info().Guards {
		return found
	}
	if counters := len(m.Operations[operation].Counters); at >= uint64(counters) {
		r.Failf("counter %d of %d was refused", at, counters)
		return refusal{}
	}
	found.counter = int(at)
	return found
}

// outcomes decodes the stored outcomes of an earlier attempt at m.
func (r *reader) outcomes(m *counter.Mutation) []counter.Outcome {
	outcomes := make([]counter.Outcome, len(m.Operations))
	for i := range outcomes {
		o, outcome := &m.Operations[i], &outcomes[i]
		outcome.Group, outcome.Changed = o.Group, o.Keep != 0 && r.flags(1) != 0
		if readResult := families[o.Kind].readResult; readResult != nil {
			*r = readResult(*r, o, outcome)
		}
	}
	return outcomes
}

// counterCount reads a count, which must not exceed counter.GroupCountersMax.
func (r *reader) counterCount() int {
	count := r.Uvarint()
	if count > counter.GroupCountersMax {
		r.Failf("one group with %d counters", count)
		return 0
	}
	return int(count)
}

// reused returns the refusal for a key that belongs to another request.
func reused(timeMs int64) *counter.Error {
	return keyRefusal(counter.IdempotencyKeyReused, timeMs,
		"the idempotency key belongs to an earlier, different request, so this attempt has changed nothing; if this is a retry, its first attempt may have been applied, so send it unchanged and to the same route, or read the counters; otherwise use a new key")
}

// expired returns the refusal for a key that may have been evicted.
func expired(keyTimeMs, watermarkMs, timeMs int64) *counter.Error {
	return keyRefusal(counter.IdempotencyKeyExpired, timeMs,
		"the idempotency key was made at %s, and keys up to %s may have been evicted; this attempt changed nothing, but an earlier one may have; read the counters before you use a new key",
		counter.TimeText(keyTimeMs), counter.TimeText(watermarkMs))
}

// wrongClockMsMax is how far ahead a key can be for its error to blame the clock: 100 years. Early
// drafts of UUIDv7 began with 36 bits of seconds, which read as milliseconds are about 170 years ahead.
const wrongClockMsMax = 100 * 365 * 24 * 60 * 60 * 1000

// ahead returns the refusal for a key whose timestamp is too far in the future.
func ahead(keyTimeMs, timeMs int64) *counter.Error {
	if keyTimeMs-timeMs > wrongClockMsMax {
		return keyRefusal(counter.IdempotencyKeyExpired, timeMs,
			"the idempotency key has the wrong format: as a UUIDv7, its timestamp would be %s; this attempt has changed nothing; make keys with a library that follows RFC 9562, not an early draft as the Python package uuid7 does",
			counter.TimeText(keyTimeMs))
	}
	return keyRefusal(counter.IdempotencyKeyExpired, timeMs,
		"the idempotency key was made at %s, but it is %s; this attempt has changed nothing; correct the clock and make a new key",
		counter.TimeText(keyTimeMs), counter.TimeText(timeMs))
}

func keyRefusal(code counter.Code, timeMs int64, format string, arguments ...any) *counter.Error {
	err := counter.Errorf(code, format, arguments...).WithParam("Idempotency-Key")
	err.ServerTimeMs = timeMs
	return err
}
