package checker

import (
	"strconv"
	"strings"

	"tally/jepsen-lite/history"
)

// resolveBulks gives each entry that came in a bulk the ID of its own invocation. All entries of a bulk
// have one request ID, which lists the invocations. An entry that matches none of them keeps the list,
// and the replay reports it.
func resolveBulks(h *history.History, log *committedLog) {
	for _, e := range log.entries {
		m := &e.command.Mutation
		if !strings.Contains(m.RequestID, history.BulkSeparator) {
			continue
		}
		for name := range strings.SplitSeq(m.RequestID, history.BulkSeparator) {
			id, err := strconv.Atoi(name)
			if err == nil && 0 < id && id <= len(h.Operations) && e.isAttemptOf(&h.Operations[id-1].Op) {
				m.RequestID = name
			}
		}
	}
}
