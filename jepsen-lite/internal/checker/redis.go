package checker

import (
	"strconv"

	"tally/fsm"
	"tally/jepsen-lite/history"
)

// findRevisions fills in the revisions that Redis replies lack, using the log. It matches a change
// by its request ID. It matches a read by the value of the counter "n", which every change in the
// Redis workload increases.
func findRevisions(h *history.History, log *committedLog) {
	type state struct {
		group string
		n     int64
	}
	changes, states := map[string]uint64{}, map[state]uint64{}
	for _, e := range log.entries {
		if e.command.Type != fsm.TypeMutation || e.answer.Replayed || e.answer.Code != "" {
			continue
		}
		changes[e.command.Mutation.RequestID] = e.index
		for i, part := range e.parts {
			for k, c := range part.Counters {
				if c.Key == "n" && i < len(e.answer.Values) && k < len(e.answer.Values[i]) {
					states[state{part.Group, e.answer.Values[i][k]}] = e.index
				}
			}
		}
	}
	for i := range h.Operations {
		o := &h.Operations[i]
		if !o.Reply.NoRevision {
			continue
		}
		if o.Op.Kind != history.Read {
			o.Reply.Revision = changes[strconv.FormatUint(o.ID, 10)]
			continue
		}
		for _, c := range o.Reply.Outcomes[0].Counters {
			if c.Key == "n" {
				o.Reply.Revision = states[state{o.Op.Parts[0].Group, c.Value}]
				o.Reply.ModRevision = o.Reply.Revision
			}
		}
	}
}
