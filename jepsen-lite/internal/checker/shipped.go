package checker

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

// CheckShipped is like Check, for a run with the Go client or the JavaScript client. It compares
// what the clients have reported with the final state, and needs no journals.
func CheckShipped(dir string, floors Floors) (Verdict, error) {
	h, err := history.Load(filepath.Join(dir, HistoryFile))
	if err != nil {
		return Verdict{Outcome: Unknown}, err
	}
	return judgeShipped(h, floors), nil
}

func judgeShipped(h *history.History, floors Floors) Verdict {
	run := newShippedRun(h)
	v := Verdict{Outcome: Valid, Stats: run.stats()}
	for _, result := range []Result{
		run.checkCounted(), run.checkTenants(), run.checkReads(), run.checkShown(), run.checkConsumed(), run.checkCurrent(),
		checkFaults(v.Stats, floors), run.checkComplete(),
	} {
		v.Add(result)
	}
	return v
}

// shippedRun is the history of such a run, sorted for the checks.
type shippedRun struct {
	*history.History
	changes []reportedChange
	final   map[string]int64 // nil if the run has ended early
	// losses are the faults that discard acknowledged changes. breaks also has the other faults
	// after which a cursor may be refused.
	losses, breaks periods
}

type reportedChange struct {
	history.ReportedChange
	client string
	ended  time.Duration
}

func (c reportedChange) String() string {
	return fmt.Sprintf("%s: the change of %s from %s to %s", c.client, c.Key, seconds(c.Began), seconds(c.ended))
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.2fs", d.Seconds()) }

type periods []period

// during returns the last period that overlaps the time from begin to end.
func (ps periods) during(begin, end time.Duration) (_ period, found bool) {
	for _, p := range slices.Backward(ps) {
		if p.begin <= end && begin <= p.end {
			return p, true
		}
	}
	return period{}, false
}

func (ps periods) overlap(begin, end time.Duration) bool {
	_, found := ps.during(begin, end)
	return found
}

func newShippedRun(h *history.History) *shippedRun {
	run := &shippedRun{
		History: h,
		losses:  periodsOf(h, history.RollBackVolumes, history.RestoreBackup),
		breaks:  periodsOf(h, history.RollBackVolumes, history.RestoreBackup, history.RecoverSurvivor),
	}
	for _, r := range h.Reports {
		if r.What.Change != nil {
			run.changes = append(run.changes, reportedChange{*r.What.Change, r.What.Client, r.At})
		}
		if r.What.Final != nil {
			run.final = *r.What.Final
		}
	}
	return run
}

// periodsOf returns the times of some kinds of faults, which never overlap.
func periodsOf(h *history.History, kinds ...string) (found periods) {
	for _, f := range h.Faults {
		switch {
		case !slices.Contains(kinds, f.What.Kind):
		case f.What.Phase == history.Begin:
			found = append(found, period{f.At, h.Duration})
		case len(found) > 0:
			found[len(found)-1].end = f.At
		}
	}
	return found
}

func (run *shippedRun) stats() Stats {
	s := Stats{Operations: len(run.changes), Faults: faultsOf(run.History)}
	for _, r := range run.Reports {
		switch {
		case r.What.Read != nil:
			s.Operations++
		case r.What.Shown != nil:
			s.Events++
		case r.What.Page != nil:
			s.Events += len(r.What.Page.Steps)
		}
	}
	return s
}

// checkCounted checks that a change that was reported as done has counted once, and one that was
// reported as not done has not counted. Each call must also have got its own answer.
func (run *shippedRun) checkCounted() Result {
	result := newResult("counted")
	outcomes := map[history.Type]int{}
	for _, c := range run.changes {
		outcomes[c.Outcome]++
		switch done := c.Outcome == history.TypeOK; {
		case done && c.Excessive:
			result.violationAt(c.ended, "%v exceeds its bound, but was reported as done", c)
		case done && c.Value != c.Delta:
			result.violationAt(c.ended, "%v by %d returned %d", c, c.Delta, c.Value)
		case c.Code == outOfBounds && !c.Excessive:
			result.violationAt(c.ended, "%v has no bound, but was refused: %s", c, c.Error)
		}
		if run.final == nil {
			continue
		}
		switch value := run.final[c.Key]; {
		case value != 0 && value != c.Delta:
			result.violationAt(c.ended, "%v by %d has left the value %d", c, c.Delta, value)
		case value != 0 && (c.Outcome == history.TypeFail || c.Excessive):
			result.violationAt(c.ended, "%v has counted, although it was refused: %s", c, c.Error)
		case value == 0 && c.Outcome == history.TypeOK && !run.losses.overlap(c.Began, c.ended):
			result.violationAt(c.ended, "%v was reported as done, but has not counted", c)
		}
	}
	result.Checked = len(run.changes)
	if 2*outcomes[history.TypeOK] <= len(run.changes) {
		result.unknown("only %d of %d changes were done", outcomes[history.TypeOK], len(run.changes))
	}
	result.summarize("%d changes were reported as done, %d as not done, and %d as unknown",
		outcomes[history.TypeOK], outcomes[history.TypeFail], outcomes[history.TypeInfo])
	return *result
}

// checkTenants checks that each change was made as its caller. The change feed names the user.
func (run *shippedRun) checkTenants() Result {
	result := newResult("tenants")
	users := map[string]string{} // by counter
	for _, r := range run.Reports {
		if r.What.Page == nil {
			continue
		}
		for _, step := range r.What.Page.Steps {
			if step.Delta {
				users[step.Key] = step.User
			}
		}
	}
	for _, c := range run.changes {
		user, consumed := users[c.Key]
		if consumed && c.Tenant != "" {
			result.Checked++
		}
		if consumed && user != c.Tenant {
			result.violationAt(c.ended, "%v was called by %q, but made as %q", c, c.Tenant, user)
		}
	}
	result.summarize("%d changes of tenants who share a client were compared with the change feed", result.Checked)
	return *result
}

// checkReads checks that a read returns every beat that was acknowledged before it began.
func (run *shippedRun) checkReads() Result {
	result := newResult("reads")
	for _, r := range run.Reports {
		read := r.What.Read
		if read == nil {
			continue
		}
		result.Checked++
		// The beat may have been acknowledged long after it was sent.
		if read.Beat < read.Least && !run.losses.overlap(read.Least, r.At) {
			result.violationAt(r.At, "%s: a read at %s returned the beat of %s, although that of %s was acknowledged",
				r.What.Client, seconds(read.Began), seconds(read.Beat), seconds(read.Least))
		}
	}
	result.summarize("%d reads were compared with the changes before them", result.Checked)
	return *result
}

// checkShown checks that watches and live queries never go back, and that nothing ends without a
// reason. Only a consumer may end, after a fault that can make its cursor invalid.
func (run *shippedRun) checkShown() Result {
	result := newResult("followed")
	shown := map[string]time.Duration{}    // the last beat of each viewer
	consumed := map[string]time.Duration{} // the last beat of each consumer
	for _, r := range run.Reports {
		switch client := r.What.Client; {
		case r.What.Shown != nil:
			result.Checked++
			beat, last := *r.What.Shown, shown[client]
			if beat < last && !run.losses.overlap(last, r.At) {
				result.violationAt(r.At, "%s went back from the beat of %s to that of %s, at %s", client, seconds(last), seconds(beat), seconds(r.At))
			}
			shown[client] = beat
		case r.What.Page != nil:
			for _, step := range r.What.Page.Steps {
				if step.Key == history.BeatKey {
					consumed[client] = time.Duration(step.Value)
				}
			}
		case r.What.Ended != nil:
			if last, isConsumer := consumed[client]; !isConsumer || !run.breaks.overlap(last, r.At) {
				result.violationAt(r.At, "%s ended at %s: %s", client, seconds(r.At), *r.What.Ended)
			}
		}
	}
	result.summarize("%d values of %d watches and live queries, which must neither go back nor end", result.Checked, len(shown))
	return *result
}

// checkCurrent checks that every task became current in time, whenever a majority was healthy.
func (run *shippedRun) checkCurrent() Result {
	result := newResult("current")
	var slowest history.Report
	for _, r := range run.Reports {
		lag := r.What.Lag
		if lag == nil {
			continue
		}
		result.Checked++
		if lag.Behind {
			result.violationAt(r.At, "%s was not current within %v %s, at %s", r.What.Client, lag.Limit, lag.When, seconds(r.At))
		} else if slowest.Lag == nil || lag.Took > slowest.Lag.Took {
			slowest = r.What
		}
	}
	if slowest.Lag == nil {
		result.unknown("no client was current at any time")
		return *result
	}
	result.summarize("%d waits for a client, %d too long; of the others, the longest was %s for %s %s",
		result.Checked, result.Violations, seconds(slowest.Lag.Took), slowest.Client, slowest.Lag.When)
	return *result
}

func (run *shippedRun) checkComplete() Result {
	result := newResult("complete")
	if !run.Ended || run.final == nil {
		result.unknown("the history lacks the final read or its last line: the run was interrupted")
	}
	result.Checked = len(run.final)
	result.summarize("the final read has %d counters", len(run.final))
	return *result
}
