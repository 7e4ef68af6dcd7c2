package fsm

import (
	"fmt"
	"time"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
)

// ResetTime sets log time back to now, for a new cluster that takes over a state whose log time is
// ahead of the clocks. It is only for a machine outside a
// cluster. After an error, the state is unchanged.
//
// Counters, holds and contributions expire when they would have in the old cluster, whose log time
// runs at half speed until the clocks catch up. With keepDeadlines, they expire at their stored
// times instead. Deduplication IDs always keep their deadlines, because an ID that expires early
// lets a write count twice.
//
// Every key in the idempotency table is still answered or refused afterwards, at any later time. Spent
// keys stay spent. Every evicted UUIDv7 is refused too, unless its own timestamp is in the future. The state has no trace of such
// a key, so nothing can tell it from a new key once its timestamp is current. If there may be any,
// unguardedMs is the latest timestamp that they can have, in Unix milliseconds. Otherwise it is 0.
//
// UUIDv7 keys are accepted if their timestamps are after watermarkMs, which is at most
// IdempotencyAheadMaxMs after now.
func (m *Machine) ResetTime(now time.Time, keepDeadlines bool) (watermarkMs, unguardedMs int64, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.state
	reset := timeReset{fromMs: s.timeMs, toMs: now.UnixMilli(), keepDeadlines: keepDeadlines}
	if reset.toMs <= 0 || reset.toMs >= reset.fromMs {
		return 0, 0, fmt.Errorf("its log time, %s, cannot be set back to this machine's time, %s; correct the clock, or restore without resetting the time",
			counter.TimeText(reset.fromMs), counter.TimeText(reset.toMs))
	}
	old, horizonMs := s.idempotency, reset.toMs+m.limits.aheadMaxMs
	if s.level < onceLevel && old.hasKeysAfter(horizonMs) {
		return 0, 0, fmt.Errorf("it has idempotency keys from the future, which cluster level %d cannot keep; raise the old cluster to level %d or higher, and make a new backup",
			s.level, onceLevel)
	}
	if old.watermark > horizonMs {
		unguardedMs = old.watermark
	}
	s.resetKeys(reset)
	s.ids.resetConfirmed(reset)
	s.resetExpiries(reset)
	s.holds.resetDeadlines(reset)
	s.contributions.resetDeadlines(reset)
	s.timeMs = reset.toMs
	m.checkpoints = checkpoints{}
	return s.idempotency.watermark, unguardedMs, nil
}

// A timeReset moves log time from fromMs back to toMs.
type timeReset struct {
	fromMs, toMs  int64
	keepDeadlines bool
}

// deadline returns the new value of a deadline, where 0 means never.
//
// The state does not record whether a deadline came from the wrong clock. Keeping all deadlines would
// make a hold of ten minutes last for as long as the clock was ahead. Moving all by that amount would
// end a month early. Doubling the remaining time does neither: a distant deadline stays as it is.
func (r timeReset) deadline(ms int64) int64 {
	switch left := ms - r.fromMs; {
	case left <= 0:
		return min(ms, r.toMs) // what has expired must not return
	case r.keepDeadlines || left >= r.fromMs-r.toMs:
		return ms
	default:
		return r.toMs + 2*left
	}
}

// hasKeysAfter reports whether the table has a UUIDv7 with a timestamp after timeMs.
func (t *idempotency) hasKeysAfter(timeMs int64) bool {
	return t.timed.Rank(sorted.AppendTime(nil, timeMs+1)) < t.timed.Len()
}

// resetKeys replaces the idempotency table by one that is valid at the new log time.
//
// A snapshot cannot have entries from the future. Keys without a timestamp therefore move to the new
// log time. A UUIDv7 cannot move, so its digest goes among the deduplication IDs, until the key is too
// old to be accepted; see wasUsedBeforeReset.
func (s *state) resetKeys(r timeReset) {
	old, table := s.idempotency, newIdempotency(s.idempotency.limits)
	horizonMs := r.toMs + old.limits.aheadMaxMs
	// Keys that the old cluster refused as too old stay refused, because their senders may have repeated
	// the writes with other keys. Evicted keys can also come from clients whose clocks are a little fast.
	table.watermark = max(min(old.watermarkAt(r.fromMs), r.toMs), min(old.watermark, horizonMs))
	for key, record := range old.freeze() {
		e := parseEntry(key, record)
		if e.untimed {
			e.timeMs = min(e.timeMs, r.toMs)
		}
		if e.timeMs > horizonMs {
			s.ids.entries.Put(e.key[:], sorted.AppendTime(nil, e.timeMs+old.limits.ageMaxMs))
			continue
		}
		table.put(&e)
	}
	table.inheritSpent(old, r.toMs)
	s.idempotency = table
}

// wasUsedBeforeReset reports whether resetKeys has moved the key among the IDs. No ID has the digest
// of a UUIDv7, because the bytes from which the two are computed never match.
//
// Only the leader asks this, before it proposes. As a rule of the state machine, it would need a new
// cluster level. The answer needs no place in the log, because such keys are never added later.
func (s *state) wasUsedBeforeReset(f *fingerprint) bool {
	if !f.timed || s.appliedIndex < LogStartInterval || s.ids.entries.Len() == 0 {
		return false
	}
	_, found := s.ids.entries.Get(f.key[:])
	return found
}

// usedBeforeReset returns the refusal for a key for which wasUsedBeforeReset is true.
func usedBeforeReset(timeMs int64) *counter.Error {
	return keyRefusal(counter.IdempotencyKeyExpired, timeMs,
		"the idempotency key was used before the cluster's time was set back, and its result is no longer stored; this attempt changed nothing, but an earlier one may have; read the counters before you use a new key")
}

func (s *state) resetExpiries(r timeReset) {
	cells := &s.scratch.cells
	for old := range s.groups.All {
		if first, _ := old.Expiries(); first == 0 {
			continue
		}
		cells.Unpack(old)
		for at := range cells.List() {
			cells.SetExpiry(at, r.deadline(cells.At(at).ExpiresMs))
		}
		name := groups.NameOf(old.ID())
		s.put(name, old, s.groups.Pack(name, old, cells, old.ModRevision()))
	}
}

func (l *ledger) resetDeadlines(r timeReset) {
	for key := range l.shares.Freeze().From(nil) {
		fields := newReader(string(key))
		n := fields.name()
		before := l.get(n, fields.Text())
		after := before
		after.deadlineMs = r.deadline(before.deadlineMs)
		l.replace(n, before, after)
		l.keep()
	}
}
