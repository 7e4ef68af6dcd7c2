package checker

import (
	"slices"

	"tally/jepsen-lite/history"
)

// ids has the deadline of each ID that a once or a confirm has recorded. An ID is removed neither with
// its group, nor in a new cluster.
type ids map[groupAndID]int64

type groupAndID struct{ group, id string }

// repeats reports whether one of the parts has an ID that is still remembered.
func (known ids) repeats(parts []history.Part, timeMs int64) bool {
	return slices.ContainsFunc(parts, func(p history.Part) bool {
		return p.Kind == history.Once && known[groupAndID{p.Group, p.ID}] > timeMs
	})
}

// change is groups.change for requests that may have IDs.
func (r *replay) change(parts []history.Part, now stamp) (outcomes []history.Outcome, code string, expired, events []history.Event) {
	if r.ids.repeats(parts, now.timeMs) {
		return nil, alreadyApplied, nil, nil
	}
	outcomes, code, expired, events = r.state.change(parts, now, r.confirmed)
	var recorded []history.Event
	for _, p := range parts {
		if p.Kind == history.Once && code == "" {
			r.ids[groupAndID{p.Group, p.ID}] = deadlineOf(p.TTL, now.timeMs)
			recorded = append(recorded, history.Event{Type: string(history.Once), Group: p.Group, ID: p.ID, User: now.user})
		}
	}
	if now.level >= 7 {
		events = append(recorded, events...)
	}
	return outcomes, code, expired, events
}

func isOnceEvent(e history.Event) bool { return e.Type == string(history.Once) }

// checkLateRepeat checks an entry that got already_applied in place of idempotency_key_expired.
func (r *replay) checkLateRepeat(e *entry) {
	if e.code = alreadyApplied; !r.ids.repeats(e.parts, r.timeMs) {
		r.result.violationAt(e.at, "entry %d was refused with %s, but none of its IDs is remembered at log time %d", e.index, alreadyApplied, r.timeMs)
	}
}
