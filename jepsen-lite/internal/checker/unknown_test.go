package checker_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

// TestUnknown: a run that was interrupted, or in which too little happened, is not valid.
func TestUnknown(t *testing.T) {
	for _, test := range []struct {
		name    string
		config  checker.Config
		change  func(f *files)
		noticed string
	}{
		{"no last line", checker.Config{}, func(f *files) { f.history = f.history[:len(f.history)-1] }, "complete"},
		{"a node that was not read at the end", checker.Config{}, func(f *files) {
			for i := range f.history {
				if o := f.history[i].Op; o != nil && o.Node == "n2" {
					o.Final = false
				}
			}
		}, "complete"},
		{"a node without a state hash at the end", checker.Config{}, func(f *files) {
			f.history = slices.DeleteFunc(f.history, func(e history.Entry) bool { return e.Hash != nil && e.Hash.Node == "n3" })
		}, "complete"},
		{"sums that were not read at the end", checker.Config{}, func(f *files) {
			for i := range f.history {
				if o := f.history[i].Op; o != nil && o.Parts[0].Group == "retry-0" {
					o.Final = false
				}
			}
		}, "once"},
		{"a node without a journal", checker.Config{}, func(f *files) {
			must(f.t, os.Remove(filepath.Join(f.dir, checker.JournalsDir, "n3.jsonl")))
			delete(f.journals, "n3")
		}, "complete"},
		{"a journal without its start", checker.Config{}, func(f *files) {
			f.journals["n2"] = f.journals["n2"][4:]
		}, "journals"},
		{"rankings that one node did not return at the end", checker.Config{}, func(f *files) {
			for i := range f.history {
				if o := f.history[i].Op; o != nil && o.Node == "n2" && o.Parts[0].Rank != nil {
					o.Final = false
				}
			}
		}, "rankings"},
		{"too few requests", checker.Config{Floors: checker.Floors{Operations: 100_000}}, nil, "floors"},
		{"too few events", checker.Config{Floors: checker.Floors{Events: 100_000}}, nil, "floors"},
		{"a workload that sent nothing", checker.Config{Floors: checker.Floors{Workloads: []string{"ticket", "register-2"}}}, nil, "floors"},
		{"a form of watch without events", checker.Config{Floors: checker.Floors{Forms: []history.Form{history.Poll, history.Stream}}}, nil, "floors"},
		{"no hashes to compare", checker.Config{}, func(f *files) {
			for id := range f.journals {
				for i := range f.journals[id] {
					f.journals[id][i].Hash = nil
				}
			}
			index := uint64(1000)
			for i := range f.history {
				if h := f.history[i].Hash; h != nil {
					h.Index, index = index, index+1
				}
			}
		}, "hashes"},
		{"too few faults", checker.Config{Floors: checker.Floors{Faults: 2}}, nil, "faults"},
		{"a fault without an effect", checker.Config{}, func(f *files) {
			for i := range f.history {
				if fault := f.history[i].Fault; fault != nil {
					fault.Proof = ""
				}
			}
		}, "faults"},
		{"a fault that did not end", checker.Config{}, func(f *files) {
			f.history = slices.DeleteFunc(f.history, func(e history.Entry) bool { return e.Fault != nil && e.Fault.Phase == history.End })
		}, "faults"},
		{"too many unknown outcomes", checker.Config{}, func(f *files) {
			for nth := range 12 {
				_, c := f.invocation(history.Increase, "several-0", nth)
				c.Type = history.TypeInfo
				_, c = f.invocation(history.Decrease, "counter-0", nth)
				c.Type = history.TypeInfo
			}
		}, "floors"},
		{"a kind that was never served", checker.Config{}, func(f *files) {
			for nth := range 12 {
				_, c := f.invocation(history.Batch, "batch-0.x", nth)
				c.Type = history.TypeInfo
			}
		}, "floors"},
		{"a limit that was not reached", checker.Config{}, func(f *files) {
			for i := range f.history {
				if r := f.history[i].Reply; r != nil && r.Code == "rate_limited" {
					r.Code = "no_leader"
				}
			}
		}, "limit"},
		{"a watcher that did not reach the end", checker.Config{}, func(f *files) {
			f.history = slices.DeleteFunc(f.history, func(e history.Entry) bool { return e.Message != nil && e.Message.Final })
		}, "watch"},
		{"no time for porcupine", checker.Config{LinearTimeout: time.Nanosecond}, nil, "linear"},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := goodRun(t)
			if test.change != nil {
				test.change(f)
			}
			verdict := f.check(test.config)
			r := resultOf(t, verdict, test.noticed)
			t.Log(r.Findings)
			if r.Outcome != checker.Unknown || verdict.Outcome != checker.Unknown {
				t.Errorf("%s is %s and the run is %s", r.Name, r.Outcome, verdict.Outcome)
			}
		})
	}
}
