package checker

import (
	"slices"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/command"
)

// judgeCommand judges a run with a user's command, and makes the checks that need no workload.
func judgeCommand(c command.Record, h *history.History, log *committedLog, journals Result) Verdict {
	h.Operations = c.Operations()
	v := Verdict{Outcome: Valid, Stats: statsOf(h, log)}
	for _, result := range []Result{checkCommand(c, h, log), journals, checkHashes(log, h), checkFaults(v.Stats, Floors{})} {
		v.Add(result)
	}
	return v
}

// checkCommand lets the command's exit code decide, if the command has met a fault.
func checkCommand(c command.Record, h *history.History, log *committedLog) Result {
	result := newResult(command.Check)
	quiet := quietPeriods(h)
	var lost, disturbed int
	for _, r := range c.Requests {
		if r.Lost {
			lost++
		}
		if !slices.ContainsFunc(quiet, func(p period) bool { return p.begin <= r.Began && r.Ended <= p.end }) {
			disturbed++
		}
	}
	switch {
	case len(c.Requests) == 0:
		result.unknown("the command met no fault: it sent no request to TALLY_ENDPOINTS")
	case lost == 0 && disturbed == 0:
		result.unknown("the command met no fault: it must send requests while faults are injected")
	case c.Failure != "":
		// It gets no time, because the fault at the end of the command is rarely the cause.
		result.violation("the command failed: %s; its output is in %s", c.Failure, command.LogFile)
	case lost == 0 && c.NeedsLoss && slices.ContainsFunc(c.Requests, func(r command.Request) bool { return r.Change }):
		result.unknown("no change lost its response, so retries were not tested: a change must succeed before --time is over")
	}
	if result.Outcome == Unknown && c.Failure != "" {
		result.unknown("it failed even so: %s; its output is in %s", c.Failure, command.LogFile)
	}
	changes, keyless := log.countChanges()
	result.Checked = len(c.Requests)
	result.summarize("%d responses were lost; %d of %d changes had no idempotency key; %d of %d requests met another fault",
		lost, keyless, changes, disturbed, len(c.Requests))
	return *result
}

// countChanges counts the command's changes in the log. Retries that got a stored result are left out.
func (l *committedLog) countChanges() (all, keyless int) {
	isOfRun := func(p history.Part) bool { return p.Group == command.UnusedGroup }
	for _, e := range l.entries {
		if e.parts == nil || e.answer.Replayed || slices.ContainsFunc(e.parts, isOfRun) {
			continue
		}
		all++
		if e.command.Mutation.IdempotencyKey == "" {
			keyless++
		}
	}
	return all, keyless
}
