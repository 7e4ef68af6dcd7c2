package checker

import (
	"maps"
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

// A ledger is the copy that a consumer builds from its first page until it ends with an error.
type ledger struct {
	values   map[string]int64
	complete bool // the last page had a cursor
}

func (l *ledger) add(page *history.ReportedPage) {
	for _, step := range page.Steps {
		switch {
		case step.Clear:
			clear(l.values)
		case step.Delta:
			l.values[step.Key] += step.Value
		default:
			l.values[step.Key] = step.Value
		}
	}
	l.complete = page.Cursor != ""
}

// checkConsumed checks that a consumer gets every change once, or an error.
func (run *shippedRun) checkConsumed() Result {
	result := newResult("consumed")
	ledgers := map[string]*ledger{}
	errors := 0
	for _, r := range run.Reports {
		client := r.What.Client
		switch l := ledgers[client]; {
		case r.What.Page != nil:
			if l == nil {
				l = &ledger{values: map[string]int64{}}
				ledgers[client] = l
			}
			l.add(r.What.Page)
			result.Checked += len(r.What.Page.Steps)
		case r.What.Ended != nil && l != nil:
			run.audit(client, l, result)
			delete(ledgers, client)
			errors++
		}
	}
	for _, client := range slices.Sorted(maps.Keys(ledgers)) {
		run.audit(client, ledgers[client], result)
	}
	if result.Checked == 0 {
		result.unknown("no consumer has received anything")
	}
	result.summarize("%d consumers received %d changes and values, and %d errors", len(ledgers), result.Checked, errors)
	return *result
}

// audit compares a ledger with the final state. The ledger's beat says how far the consumer has
// come: each change that was done before that beat was sent is earlier in the log.
func (run *shippedRun) audit(client string, l *ledger, result *Result) {
	if !l.complete || run.final == nil {
		return
	}
	beat := time.Duration(l.values[history.BeatKey])
	var twice, skipped, kept []reportedChange
	for _, c := range run.changes {
		value, counted := l.values[c.Key], run.final[c.Key] != 0
		loss, mayBeLost := run.losses.during(c.Began, c.ended)
		switch {
		case value != 0 && value != c.Delta:
			twice = append(twice, c)
		case value == 0 && counted && c.Outcome == history.TypeOK && c.ended < beat:
			skipped = append(skipped, c)
		case value != 0 && !counted && (!mayBeLost || loss.end < beat):
			kept = append(kept, c)
		}
	}
	tell := func(changes []reportedChange, what string) {
		if len(changes) > 0 {
			result.violationAt(beat, "%s came to the beat of %s without an error, but %s %d changes, such as %v", client, seconds(beat), what, len(changes), changes[0])
		}
	}
	tell(twice, "has a wrong sum for")
	tell(skipped, "has skipped")
	tell(kept, "the cluster lacks its")
}
