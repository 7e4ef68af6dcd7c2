package checker

import (
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

// checkMembers compares the replies to member removals with the configurations in the log. An
// acknowledged removal is permanent, and a refused one changed nothing.
func checkMembers(r *replay) Result {
	result := newResult("members")
	var configurations []*entry
	for _, e := range r.log.entries {
		if e.members != nil {
			configurations = append(configurations, e)
		}
	}
	checkDepartures(r.history, r.log, configurations, result)
	acknowledged := 0
	for _, removal := range r.history.Removals {
		if removal.What.Outcome != history.TypeOK {
			continue
		}
		acknowledged++
		after := r.firstEntrySentAfter(removal.At)
		for i, c := range configurations {
			replaced := i+1 < len(configurations) && configurations[i+1].index < after
			if !replaced && slices.Contains(c.members, removal.What.Member) {
				result.violationAt(c.at, "the removal of %s was acknowledged by %s at %v, but the later configuration in entry %d still has it", removal.What.Member, removal.What.Node, removal.At, c.index)
				break
			}
		}
	}
	result.Checked = len(configurations)
	result.summarize("%d configurations; %d of %d requests to remove a member were acknowledged", len(configurations), acknowledged, len(r.history.Removals))
	return *result
}

// checkDepartures reports members that left although no request to remove them
// can have succeeded.
func checkDepartures(h *history.History, l *committedLog, configurations []*entry, result *Result) {
	mayLeave := map[string]bool{}
	for _, removal := range h.Removals {
		if removal.What.Outcome != history.TypeFail {
			mayLeave[removal.What.Member] = true
		}
	}
	before := &entry{}
	for _, c := range configurations {
		for _, id := range before.members {
			if !slices.Contains(c.members, id) && !mayLeave[id] && l.sameCluster(before.index, c.index) {
				result.violationAt(c.at, "%s was removed by entry %d, but no request to remove it succeeded", id, c.index)
			}
		}
		before = c
	}
}

// firstEntrySentAfter returns the lowest index of a change that was sent after a
// time, or the index after the last entry.
func (r *replay) firstEntrySentAfter(at time.Duration) uint64 {
	first := r.log.entries[len(r.log.entries)-1].index + 1
	for i := range r.history.Operations {
		o := &r.history.Operations[i]
		if o.Invoked <= at {
			continue
		}
		for _, e := range r.of[o.ID] {
			first = min(first, e.index)
		}
	}
	return first
}
