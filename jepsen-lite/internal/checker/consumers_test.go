package checker_test

import (
	"slices"
	"testing"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

func TestFalsifiedConsumers(t *testing.T) {
	const name = "consumer-1"
	// refuse inserts a gap before a message, after the given faults have begun.
	refuse := func(f *files, position string, faults ...string) {
		m := f.message(name, 3)
		at := slices.IndexFunc(f.history, func(e history.Entry) bool { return e.Message == m })
		gap := &history.Message{Watcher: name, Node: "n1", Form: m.Form, Consumer: true, Position: position, Gap: "410 Gone"}
		f.history = slices.Insert(f.history, at, history.Entry{Type: history.TypeMessage, Time: f.history[at].Time, Message: gap})
		for _, kind := range faults {
			f.history = slices.Insert(f.history, at, history.Entry{Type: history.TypeFault, Time: f.history[at].Time, Fault: &history.Fault{Kind: kind, Phase: history.Begin}})
		}
	}
	for what, test := range map[string]struct {
		falsify func(*files)
		config  checker.Config
		want    checker.Outcome
	}{
		"a lost event": {falsify: func(f *files) { f.message(name, 3).Events = nil }, want: checker.Invalid},
		"a repeated event": {falsify: func(f *files) {
			m := f.message(name, 3)
			m.Events = slices.Concat(f.message(name, 2).Events, m.Events)
		}, want: checker.Invalid},
		"a wrong sum": {falsify: func(f *files) { f.message(name, 3).Copy["watch-a"][0].Value++ }, want: checker.Invalid},
		"a gap":       {falsify: func(f *files) { refuse(f, "7", "power-cut-all") }, want: checker.Invalid},
		"a gap in a new cluster": {
			falsify: func(f *files) { refuse(f, "1099511627780", history.RestoreBackup) }, want: checker.Invalid,
		},
		"a position of a lost cluster": {falsify: func(f *files) { refuse(f, "7", history.RestoreBackup) }, want: checker.Valid},
		"a gap that is allowed":        {func(f *files) { refuse(f, "7") }, checker.Config{GapsAllowed: true}, checker.Valid},
		"everything from memory":       {func(*files) {}, checker.Config{Floors: checker.Floors{HistoryEvents: 1}}, checker.Unknown},
		"an event from the history": {
			func(f *files) { f.message(name, 3).Forgotten = true }, checker.Config{Floors: checker.Floors{HistoryEvents: 1}}, checker.Valid,
		},
	} {
		f := goodRun(t)
		test.falsify(f)
		verdict := f.check(test.config)
		if r := resultOf(t, verdict, "consumers"); r.Outcome != test.want || resultOf(t, verdict, "watch").Outcome != checker.Valid {
			t.Errorf("%s: the check is %s, want %s: %q", what, r.Outcome, test.want, r.Findings)
		}
	}
}
