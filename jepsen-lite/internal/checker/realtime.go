package checker

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"tally/jepsen-lite/history"
)

// moment is an invocation, a reply, or a message to a watcher or a viewer.
type moment struct {
	at       time.Duration
	isReturn bool
	op       *history.Operation // nil for a watcher
	revision uint64             // for a watcher
}

// checkRealTime checks that the log order agrees with real time. A request that is sent after
// another has returned must come after it in the log. A read must not return an older state.
// Together with the replay this proves strict serializability over all groups.
//
// Revisions that stale reads and watchers have seen were committed too, so later requests must come
// after them. Stale reads and watchers themselves may be behind.
func checkRealTime(r *replay) Result {
	result := newResult("real time")
	seen := make(map[*history.Operation]uint64) // the greatest revision that any client had seen when the request was sent
	var known uint64
	for _, m := range moments(r.history) {
		switch {
		case m.op == nil:
			known = max(known, m.revision)
		case !m.isReturn:
			seen[m.op] = known
		default:
			known = max(known, revisionOf(m.op))
		}
	}
	checked := 0
	for i := range r.history.Operations {
		o := &r.history.Operations[i]
		before := seen[o]
		if o.Op.Kind == history.Read && o.OK() {
			checked++
			// For a reply without a revision, findRevisions fills in the group's last change, which
			// may legitimately be older. Only porcupine checks the timing of such reads.
			if o.Reply.Revision < before && !o.Reply.NoRevision {
				result.violationAt(timeOf(o), "%s returned the old revision %d, although a client had seen %d before it was sent", describe(o), o.Reply.Revision, before)
			}
			continue
		}
		for _, e := range r.of[o.ID] {
			checked++
			if e.index <= before {
				result.violationAt(timeOf(o), "%s is in the log at %d, although a client had seen revision %d before it was sent", describe(o), e.index, before)
			}
		}
	}
	result.Checked = checked
	result.summarize("%d reads and entries compared with %d requests", checked, len(r.history.Operations))
	checkForesight(r, result)
	return *result
}

// moments returns all events sorted by time. At equal times, invocations come first, so that the
// operations count as concurrent.
func moments(h *history.History) []moment {
	list := make([]moment, 0, 2*len(h.Operations)+len(h.Messages))
	for i := range h.Operations {
		o := &h.Operations[i]
		list = append(list, moment{at: o.Invoked, op: o})
		if o.Outcome != "" {
			list = append(list, moment{at: o.Returned, isReturn: true, op: o})
		}
	}
	for _, m := range h.Messages {
		list = append(list, moment{at: m.At, isReturn: true, revision: toldRevision(&m.What)})
	}
	for _, v := range h.Views {
		for _, shown := range v.What.Results {
			list = append(list, moment{at: v.At, isReturn: true, revision: shown.Revision})
		}
	}
	slices.SortStableFunc(list, func(a, b moment) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(boolToInt(a.isReturn), boolToInt(b.isReturn)))
	})
	return list
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// toldRevision returns the greatest revision in a message.
func toldRevision(m *history.Message) uint64 {
	var seen uint64
	for _, e := range m.Events {
		seen = max(seen, e.Revision)
	}
	if !m.Form.Several() {
		position, err := history.RevisionOf(m.Position)
		if err == nil {
			seen = max(seen, position)
		}
	}
	return seen
}

// revisionOf returns the revision in a reply, 0 if it has none.
func revisionOf(o *history.Operation) uint64 {
	if o.OK() || decided(o.Reply.Code) {
		return o.Reply.Revision
	}
	return 0
}

// checkForesight checks that no client saw a change before it was sent.
func checkForesight(r *replay, result *Result) {
	for _, m := range r.history.Messages {
		for _, event := range m.What.Events {
			e := r.log.at[event.Revision]
			if e == nil || event.Type == "reset" {
				continue
			}
			id, err := strconv.ParseUint(e.command.Mutation.RequestID, 10, 64)
			if err != nil || id == 0 || id > uint64(len(r.history.Operations)) {
				continue // reported by the replay
			}
			if o := &r.history.Operations[id-1]; o.Invoked > m.At {
				result.violationAt(m.At, "%s received at %v the revision %d, whose %s was sent later", m.What.Watcher, m.At, event.Revision, describe(o))
			}
		}
	}
}
