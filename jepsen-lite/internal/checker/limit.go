package checker

import (
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/nodeconfig"
)

// checkLimit checks that no user made more changes than the nodes allow within a window of log
// time. A leader that got its state from a snapshot does not know about the calls that the snapshot
// covers. Windows that span a snapshot restore are counted but excused, as
// docs/concepts/guarantees.md#what-if-a-clock-is-wrong explains.
func checkLimit(r *replay, nodes nodeconfig.Settings) Result {
	limitCalls, limitWindowMs := nodes.UserMutationsMax, nodes.UserCallsWindow.Milliseconds()
	result := newResult("limit")
	calls := map[string][]*entry{}
	excused := 0
	for _, e := range r.log.entries {
		user := e.command.Mutation.User
		if user == "" || !e.executed {
			continue
		}
		result.Checked++
		list := append(calls[user], e)
		calls[user] = list
		if limitCalls <= 0 || len(list) <= limitCalls {
			continue
		}
		first := list[len(list)-1-limitCalls]
		switch {
		case e.timeMs-first.timeMs >= limitWindowMs:
		case r.log.forgot(first.index, e.index):
			excused++
		default:
			result.violationAt(e.at, "user %s made %d changes within %d ms, from entry %d to %d", user, limitCalls+1, e.timeMs-first.timeMs, first.index, e.index)
		}
	}
	refused := 0
	for i := range r.history.Operations {
		if r.history.Operations[i].Reply.Code == "rate_limited" {
			refused++
		}
	}
	// The workload is paced for the default limit, and need not reach a more generous one.
	usual := nodeconfig.Default()
	reachable := limitCalls > 0 && limitCalls <= usual.UserMutationsMax && nodes.UserCallsWindow >= usual.UserCallsWindow
	if reachable && usesWorkload(r.history, "limit") && refused == 0 {
		result.unknown("no call was refused: the limit was not reached")
	}
	result.summarize("%d changes of %d users, %d calls refused, %d windows ignored after a snapshot", result.Checked, len(calls), refused, excused)
	return *result
}

func usesWorkload(h *history.History, name string) bool {
	for i := range h.Operations {
		if h.Operations[i].Op.Workload == name {
			return true
		}
	}
	return false
}

// forgot reports whether a node may have accepted the call at index last without knowing about the
// call at index first. That is possible if it restored a snapshot that includes first but not last.
func (l *committedLog) forgot(first, last uint64) bool {
	for _, r := range l.restores {
		if first <= r.base && r.base < last {
			return true
		}
	}
	return false
}
