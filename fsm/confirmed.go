package fsm

import (
	"tally/counter"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
)

// From sharesLevel on, the ID of a confirmed hold starts no new hold until the old deadline. Otherwise
// a late heartbeat or a redelivered order would take the amount a second time.
//
// Such IDs are entries of state.ids. They take less memory than the holds that they replace, so a
// confirm needs no room. They are recorded after the last operation of a mutation, which can therefore
// confirm a hold and start the next one. An open hold never has an entry that is still valid.

// confirmedMsMax is the longest time for which the ID of a confirmed hold is remembered: ten minutes.
const confirmedMsMax = 10 * 60 * 1000

// confirmedMark follows the deadline in the entry of a confirmed ID, so that resetConfirmed can find it.
const confirmedMark = 1

// confirmation is a change of state.ids that waits for the end of its mutation.
type confirmation struct {
	key        digest
	deadlineMs int64 // 0 frees the ID
}

// digestOfHold returns the digest of: group ID text, a 0 byte, hold ID text. Neither the ID of a once,
// which is never empty, nor an idempotency key has a 0 in that place.
func digestOfHold(o *counter.Operation) digest {
	var b keyBuffer
	return counter.DigestOf(wire.AppendText(append(wire.AppendText(b[:0], o.Group), 0), o.Hold))
}

// confirmedUntil returns until when the hold ID of o is remembered as confirmed, or 0 if it has no entry.
func (s *state) confirmedUntil(o *counter.Operation) int64 {
	if s.level < sharesLevel || s.ids.entries.Len() == 0 {
		return 0
	}
	return s.ids.deadline(digestOfHold(o))
}

// noteConfirmed is called when nothing can refuse the confirm o any more. deadlineMs is that of its hold.
func (s *state) noteConfirmed(o *counter.Operation, deadlineMs int64) {
	if s.level >= sharesLevel {
		s.scratch.confirmed = append(s.scratch.confirmed, confirmation{digestOfHold(o), min(deadlineMs, s.timeMs+confirmedMsMax)})
	}
}

// noteHeld is called when nothing can refuse the held change o any more. It cancels an earlier confirm
// of the mutation, so that the new hold can be renewed, and its ID is free after a release.
func (s *state) noteHeld(o *counter.Operation) {
	if len(s.scratch.confirmed) > 0 {
		s.scratch.confirmed = append(s.scratch.confirmed, confirmation{key: digestOfHold(o)})
	}
}

// recordConfirmed records the IDs of the holds that an applied mutation has confirmed.
func (s *state) recordConfirmed() {
	for i := range s.scratch.confirmed {
		s.ids.confirm(&s.scratch.confirmed[i])
	}
}

func (t *ids) confirm(c *confirmation) {
	if c.deadlineMs == 0 {
		t.entries.Delete(c.key[:])
		return
	}
	var value [sorted.TimeBytes + 1]byte
	t.entries.Put(c.key[:], append(sorted.AppendTime(value[:0], c.deadlineMs), confirmedMark))
}

// resetConfirmed keeps confirmed IDs within their limit when log time is set back. It removes those that
// have expired, because they may have open holds again.
func (t *ids) resetConfirmed(r timeReset) {
	for key, value := range t.entries.Freeze().From(nil) {
		if len(value) == sorted.TimeBytes {
			continue
		}
		c := confirmation{key: digest(key)}
		if deadlineMs := sorted.TimeAtStart(value); deadlineMs > r.fromMs {
			c.deadlineMs = min(deadlineMs, r.toMs+confirmedMsMax)
		}
		t.confirm(&c)
	}
}
