package checker_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/command"
)

func TestCommandDecidesIfItMetAFault(t *testing.T) {
	lost, disturbed, quiet := []command.Request{{Lost: true}}, []command.Request{{Ended: time.Hour}}, []command.Request{{}}
	f := goodRun(t)
	for _, test := range []struct {
		record command.Record
		want   checker.Outcome
	}{
		{command.Record{Requests: lost}, checker.Valid},
		{command.Record{Requests: disturbed}, checker.Valid},
		{command.Record{Requests: lost, Failure: "exit status 1"}, checker.Invalid},
		{command.Record{Requests: lost, NeedsLoss: true}, checker.Valid},
		{command.Record{Requests: disturbed, NeedsLoss: true}, checker.Valid},
		{command.Record{Requests: []command.Request{{Ended: time.Hour, Change: true}}, NeedsLoss: true}, checker.Unknown},
		{command.Record{Requests: quiet, NeedsLoss: true}, checker.Unknown},
		{command.Record{Requests: disturbed, NeedsLoss: true, Failure: "exit status 1"}, checker.Invalid},
		{command.Record{Requests: quiet}, checker.Unknown},
		{command.Record{Failure: "exit status 127"}, checker.Unknown},
	} {
		data, err := json.Marshal(test.record)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(f.dir, command.RecordFile), data, 0o600))
		if got := f.check(checker.Config{}); got.Outcome != test.want {
			t.Errorf("%+v: %+v, want %s", test.record, got.Results, test.want)
		}
	}
}
