package checker

import (
	"slices"
	"testing"
	"time"

	"tally/jepsen-lite/history"
)

// story builds the history of a run with shipped clients. Each entry takes one second.
type story struct {
	h     history.History
	final map[string]int64
}

func (s *story) tick() time.Duration {
	s.h.Duration += time.Second
	return s.h.Duration
}

func (s *story) report(client string, r history.Report) {
	r.Client = client
	s.h.Reports = append(s.h.Reports, history.Timed[history.Report]{At: s.tick(), What: r})
}

// change reports a change by 7, and lets it leave a value.
func (s *story) change(key string, outcome history.Type, left int64) *history.ReportedChange {
	c := &history.ReportedChange{Began: s.tick(), Key: key, Delta: 7, Outcome: outcome, Value: 7}
	s.report("writer", history.Report{Change: c})
	if left != 0 {
		s.final[key] = left
	}
	return c
}

// page gives the consumer these changes, and a current beat.
func (s *story) page(keys ...string) {
	page := &history.ReportedPage{Cursor: "1"}
	for _, key := range keys {
		page.Steps = append(page.Steps, history.Step{Key: key, Value: 7, Delta: true})
	}
	page.Steps = append(page.Steps, history.Step{Key: history.BeatKey, Value: int64(s.tick())})
	s.report("consumer", history.Report{Page: page})
}

func (s *story) show(beat time.Duration) { s.report("viewer", history.Report{Shown: &beat}) }

func (s *story) end(client string) { s.report(client, history.Report{Ended: new("an error")}) }

func (s *story) fault(kind string, during func()) {
	s.h.Faults = append(s.h.Faults, history.Timed[history.Fault]{At: s.tick(), What: history.Fault{Kind: kind, Phase: history.Begin}})
	during()
	s.h.Faults = append(s.h.Faults, history.Timed[history.Fault]{At: s.tick(), What: history.Fault{Kind: kind, Phase: history.End, Proof: "yes"}})
}

func TestShippedChecks(t *testing.T) {
	const ok, fail, info = history.TypeOK, history.TypeFail, history.TypeInfo
	loseOne := func(s *story) {
		s.fault(history.RollBackVolumes, func() {
			s.change("lost", ok, 0)
			s.page("lost")
			s.show(s.tick())
		})
	}
	for _, test := range []struct {
		name    string
		happens func(*story)
		invalid string // the check that must notice it
	}{
		{"unknown outcomes", func(s *story) { s.change("x", info, 0); s.change("y", info, 7); s.page("y") }, ""},
		{"done but not counted", func(s *story) { s.change("x", ok, 0) }, "counted"},
		{"counted twice", func(s *story) { s.change("x", info, 14) }, "counted"},
		{"refused but counted", func(s *story) { s.change("x", fail, 7) }, "counted"},
		{"the result of another call", func(s *story) { s.change("x", ok, 7).Value = 8 }, "counted"},
		{"the refusal of another call", func(s *story) { s.change("x", fail, 0).Code = outOfBounds }, "counted"},
		{"a bound is ignored", func(s *story) { s.change("x", ok, 7).Excessive = true }, "counted"},
		{"lost in a recovery", func(s *story) { s.fault(history.RecoverSurvivor, func() { s.change("x", ok, 0) }) }, "counted"},
		{"lost after a rollback", func(s *story) { loseOne(s); s.change("x", ok, 0) }, "counted"},

		{"made as another user", func(s *story) { s.change("x", ok, 7).Tenant = "ann"; s.page("x") }, "tenants"},
		{"a stale read", func(s *story) { s.report("reader", history.Report{Read: &history.ReportedRead{Least: 2, Beat: 1}}) }, "reads"},
		{"a viewer goes back", func(s *story) { s.show(2); s.show(1) }, "followed"},
		{"a viewer goes back with the cluster", func(s *story) { loseOne(s); s.show(1) }, ""},
		{"a viewer ends", func(s *story) { loseOne(s); s.end("viewer") }, "followed"},
		{"a consumer ends without a reason", func(s *story) { s.end("consumer") }, "followed"},

		{"a change is skipped", func(s *story) { s.change("x", ok, 7); s.page() }, "consumed"},
		{"a change comes twice", func(s *story) { s.page("a") }, "consumed"},
		{"a rollback is reported", func(s *story) { loseOne(s); s.end("consumer"); s.page("a", "b", "c") }, ""},
		{"a rollback is hidden", func(s *story) { loseOne(s); s.page() }, "consumed"},
		{"only the second rollback is reported", func(s *story) {
			loseOne(s)
			s.page()
			s.fault(history.RollBackVolumes, func() {})
			s.end("consumer")
		}, "consumed"},

		{"a client stays behind", func(s *story) { s.report("viewer", history.Report{Lag: &history.Lag{Behind: true}}) }, "current"},
	} {
		s := &story{final: map[string]int64{}}
		for _, key := range []string{"a", "b", "c"} {
			s.change(key, ok, 7)
			s.page(key)
		}
		s.report("viewer", history.Report{Lag: &history.Lag{Took: time.Second}})
		test.happens(s)
		s.report("", history.Report{Final: &s.final})
		s.h.Ended = true

		failed := slices.DeleteFunc(judgeShipped(&s.h, Floors{}).Results, func(r Result) bool { return r.Outcome == Valid })
		if test.invalid == "" && len(failed) > 0 || test.invalid != "" && (len(failed) != 1 || failed[0].Name != test.invalid || failed[0].Outcome != Invalid) {
			t.Errorf("%s: got %+v, want only %q to be invalid", test.name, failed, test.invalid)
		}
	}
}

func TestAnEmptyShippedRunIsNotValid(t *testing.T) {
	if got := judgeShipped(&history.History{Ended: true}, Floors{}).Outcome; got != Unknown {
		t.Errorf("got %s, want %s", got, Unknown)
	}
}
