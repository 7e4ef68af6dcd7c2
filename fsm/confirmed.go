package fsm

import (
	"tally/counter"
	"tally/fsm/internal/sorted"
)

// For ten minutes after a confirm, every operation with the hold's ID is refused. Otherwise a late
// heartbeat, a redelivered order or the fallback of a repeated settlement would take the amount a second
// time. At sharesLevel, only a new hold is refused, and only until the old deadline.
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
	id         groupID
	deadlineMs int64 // 0 frees the ID
}

// checkConfirmed refuses an operation with the ID of a hold that is remembered as confirmed at timeMs.
func (s *state) checkConfirmed(o *counter.Operation, timeMs int64) *refusal {
	if o.Hold == "" || s.level < sharesLevel || s.level < LawsLevel && !isHeld(o) || s.ids.entries.Len() == 0 {
		return nil
	}
	if untilMs := s.ids.deadline(idOfHold(o)); untilMs > timeMs {
		return &refusal{code: counter.HoldConfirmed, found: untilMs}
	}
	return nil
}

// noteConfirmed is called when nothing can refuse the confirm o any more. deadlineMs is that of its hold.
func (s *state) noteConfirmed(o *counter.Operation, deadlineMs int64) {
	if s.level < sharesLevel {
		return
	}
	untilMs := s.timeMs + confirmedMsMax
	if s.level < LawsLevel {
		untilMs = min(untilMs, deadlineMs)
	}
	s.scratch.confirmed = append(s.scratch.confirmed, confirmation{idOfHold(o), untilMs})
}

// noteHeld is called when nothing can refuse the held change o any more. It cancels an earlier confirm
// of the mutation, so that the new hold can be renewed, and its ID is free after a release.
func (s *state) noteHeld(o *counter.Operation) {
	if len(s.scratch.confirmed) > 0 {
		s.scratch.confirmed = append(s.scratch.confirmed, confirmation{id: idOfHold(o)})
	}
}

// recordConfirmed records the IDs of the holds that an applied mutation has confirmed.
func (s *state) recordConfirmed() {
	for _, c := range s.scratch.confirmed {
		var b keyBuffer
		s.ids.record(b.id(c.id, s.level), c.deadlineMs, confirmedMark)
	}
}

// resetConfirmed keeps confirmed IDs within their limit when log time is set back. It removes those that
// have expired, because they may have open holds again.
func (t *ids) resetConfirmed(r timeReset) {
	for key, value := range t.entries.Freeze().From(nil) {
		if len(value) == sorted.TimeBytes {
			continue
		}
		untilMs := int64(0)
		if deadlineMs := sorted.TimeAtStart(value); deadlineMs > r.fromMs {
			untilMs = min(deadlineMs, r.toMs+confirmedMsMax)
		}
		t.record(key, untilMs, confirmedMark)
	}
}
