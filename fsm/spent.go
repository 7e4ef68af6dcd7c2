package fsm

import (
	"bytes"
	"encoding/binary"
	"time"

	"tally/counter"
	"tally/fsm/internal/sorted"
)

// spentLevel is the lowest level with spent keys.
const spentLevel Level = 9

// A spent key is an idempotency key that has no entry in the table, but must not be applied. There
// are two kinds:
//
//   - A key without a timestamp that a full table has evicted before it was ageMaxMs old. Its
//     retry would look like a new write.
//   - A UUIDv7 that was refused because its timestamp was ahead. Its sender repeats the write with a
//     new key, and a delayed request with the old key would be applied once the timestamp is current.
//
// The table keeps only the beginning of such a key's digest, as a key without a value:
//
//	 0                 8                16
//	+-----------------+----------------+
//	| deadline uint64 | digest 8 bytes |
//	+-----------------+----------------+
//
// The deadline is the time of the key plus ageMaxMs, rounded up to a step. The rounding lets the map
// compress the deadlines, leaves few of them to search, and lets one cut remove all keys of a step.
//
// A collision refuses a new key, and never applies a write twice. With the most spent keys, it happens
// to one new key in 2 * 10^12.
const (
	spentDigestBytes = 8
	spentKeyBytes    = sorted.TimeBytes + spentDigestBytes
	spentSteps       = 5 // in ageMaxMs
)

func spentKey(deadlineMs int64, key []byte) (k [spentKeyBytes]byte) {
	binary.BigEndian.PutUint64(k[:], uint64(deadlineMs))
	copy(k[sorted.TimeBytes:], key)
	return k
}

func (t *idempotency) spentStepMs() int64 { return t.limits.ageMaxMs / spentSteps }

// spentDeadline returns the log time until which a key with the time timeMs stays spent.
func (t *idempotency) spentDeadline(timeMs int64) int64 {
	return timeMs - timeMs%t.spentStepMs() + t.spentStepMs() + t.limits.ageMaxMs
}

// spend makes a key spent. timeMs is the timestamp of a UUIDv7, or else the time of the key's entry.
func (t *idempotency) spend(key digest, timeMs int64) {
	k := spentKey(t.spentDeadline(timeMs), key[:])
	t.spent.Put(k[:], nil)
}

// isSpent reports whether f's key is spent at the current log time, timeMs.
func (t *idempotency) isSpent(f *fingerprint, timeMs int64) bool {
	if t.spent.Len() == 0 {
		return false
	}
	firstMs, lastMs := sorted.FirstDeadline(&t.spent), t.spentDeadline(timeMs)
	if f.timed {
		firstMs = t.spentDeadline(f.timeMs)
		lastMs = firstMs
	}
	for deadlineMs := firstMs; deadlineMs <= lastMs; deadlineMs += t.spentStepMs() {
		k := spentKey(deadlineMs, f.key[:])
		if _, found := t.spent.Get(k[:]); found {
			return true
		}
	}
	return false
}

// dropSpent removes the spent keys whose deadline has come.
func (t *idempotency) dropSpent(timeMs int64) {
	for t.spent.Len() > 0 && sorted.FirstDeadline(&t.spent) <= timeMs {
		t.spent.Cut(sorted.AppendTime(nil, sorted.FirstDeadline(&t.spent)))
	}
}

// spendable returns how many keys are spent, or become so if the table evicts them.
func (t *idempotency) spendable() int { return t.spent.Len() + t.untimed.Len() }

// checkSpendable refuses a request whose key could become one spent key too many. The last quarter is
// reserved for services. The refusal has no revision, because another attempt may still be applied.
func (s *state) checkSpendable(m *counter.Mutation) *counter.Error {
	keysMax := s.idempotency.limits.spentMax
	if m.Limited {
		keysMax -= keysMax / 4
	}
	if s.level < spentLevel || s.idempotency.spendable() < keysMax {
		return nil
	}
	err := counter.Errorf(counter.Overloaded,
		"the cluster has no room to remember this idempotency key for ten minutes; this attempt changed nothing; retry it later, and give new writes UUIDv7 keys from a correct clock, which need no such room")
	err.RetryAfter = time.Second
	return err
}

// refuseAhead refuses a UUIDv7 whose timestamp is ahead, and makes the refusal final. A key that stays
// ahead for another ageMaxMs is not spent, because it would take room for as long as it is ahead, and
// no request is assumed to be under way for that long.
func (s *state) refuseAhead(f *fingerprint, m *counter.Mutation) *Applied {
	if t := s.idempotency; s.level >= spentLevel && !t.isAhead(f, s.timeMs+t.limits.ageMaxMs) {
		if err := s.checkSpendable(m); err != nil {
			return &Applied{Err: err}
		}
		t.spend(f.key, f.timeMs)
	}
	return s.answer(ahead(f.timeMs, s.timeMs))
}

// spentRefusal returns the refusal for a spent key.
func spentRefusal(f *fingerprint, timeMs int64) *counter.Error {
	if f.timed {
		return keyRefusal(counter.IdempotencyKeyExpired, timeMs,
			"the idempotency key was made at %s, and was refused before because that time was ahead; this attempt has changed nothing; correct the clock and make a new key",
			counter.TimeText(f.timeMs))
	}
	return keyRefusal(counter.IdempotencyKeyExpired, timeMs,
		"the idempotency key was used before, and its result has been evicted; this attempt changed nothing, but an earlier one may have; read the counters before you use a new key")
}

// inheritSpent takes over the spent keys of a table whose log time is set back to timeMs. They stay no
// longer than a key of that time would. A UUIDv7 that moves is no longer found, but it was never applied.
func (t *idempotency) inheritSpent(old *idempotency, timeMs int64) {
	for key := range old.spent.From(nil) {
		k := spentKey(min(sorted.TimeAtStart(key), t.spentDeadline(timeMs)), key[sorted.TimeBytes:])
		t.spent.Put(k[:], nil)
	}
}

// spentKeys writes the spent keys. Each section has one deadline, and then digests.
func (w *sectionWriter) spentKeys(spent *sorted.Map) {
	var content []byte
	for key := range spent.From(nil) {
		deadline := key[:sorted.TimeBytes]
		if len(content) >= sectionBytes || len(content) > 0 && !bytes.HasPrefix(content, deadline) {
			w.section(sectionSpent, content)
			content = content[:0]
		}
		if w.err != nil {
			return
		}
		if len(content) == 0 {
			content = append(content, deadline...)
		}
		content = append(content, key[sorted.TimeBytes:]...)
	}
	if len(content) > 0 {
		w.section(sectionSpent, content)
	}
}

// spentKeys reads one section of spent keys.
func (l *loader) spentKeys(r *reader) {
	t, timeMs := l.state.idempotency, l.state.timeMs
	deadlineMs := int64(r.Uint64())
	latestMs := t.spentDeadline(timeMs + t.limits.aheadMaxMs + t.limits.ageMaxMs)
	if deadlineMs <= timeMs || deadlineMs > latestMs || deadlineMs%t.spentStepMs() != 0 {
		r.Failf("spent keys have the deadline %d, and log time is %d", deadlineMs, timeMs)
	}
	if r.Remaining() == 0 {
		r.Failf("the deadline %d has no spent keys", deadlineMs)
	}
	k := spentKey(deadlineMs, nil)
	for r.Err == nil && r.Remaining() > 0 {
		copy(k[sorted.TimeBytes:], r.Take(spentDigestBytes))
		if bytes.Compare(k[:], l.lastSpent[:]) <= 0 {
			r.Failf("the spent key %x is out of order", k)
			return
		}
		l.spent.Add(k[:], nil)
		l.lastSpent = k
	}
}
