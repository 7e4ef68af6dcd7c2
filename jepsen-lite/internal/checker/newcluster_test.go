package checker_test

import (
	"bytes"
	"io"
	"slices"
	"strconv"
	"testing"
	"time"

	"tally/fsm"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/journal"
)

// TestNewCluster: only changes that were acknowledged after the request for a backup may be lost.
func TestNewCluster(t *testing.T) {
	for _, test := range []struct {
		name, kind string
		stale      bool // the lost change was acknowledged before the fault
		noReset    bool
		noticed    string // "" if nothing is wrong
	}{
		{name: "a loss after the backup", kind: history.RestoreBackup},
		{name: "a loss before the backup", kind: history.RestoreBackup, stale: true, noticed: "replay"},
		{name: "a loss by a survivor", kind: history.RecoverSurvivor, noticed: "replay"},
		{name: "a watcher without a reset", kind: history.RestoreBackup, noReset: true, noticed: "watch"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			tell := func(events ...history.Event) {
				w.recorder.Message(history.Message{Watcher: "poll-1", Node: "n1", Form: history.Poll, Events: events,
					Watch: []history.Part{part(history.Read, "ticket-0")}, Position: strconv.FormatUint(w.index, 10)})
			}
			change := func() {
				w.change(op("ticket", part(history.Increase, "ticket-0", by("next", 1))))
				tell(w.told[len(w.told)-1])
			}
			tell(history.Event{Type: "reset", Group: "ticket-0", Revision: w.index})
			change()
			backup := w.backup(w.machines[0])
			if test.stale {
				change()
			}
			w.recorder.Fault(history.Fault{Kind: test.kind, Phase: history.Begin})
			change()
			w.beginCluster(backup)
			w.recorder.Fault(history.Fault{Kind: test.kind, Phase: history.End, Proof: "n1 began a new cluster"})
			if !test.noReset {
				tell(history.Event{Type: "reset", Group: "ticket-0", Revision: w.index, Counters: []history.Counter{by("next", 1)}})
			}
			w.read(op("ticket", part(history.Read, "ticket-0")))
			change()
			must(t, w.recorder.Close())

			results := w.files().check(checker.Config{}).Results
			invalid := slices.DeleteFunc(results, func(r checker.Result) bool { return r.Outcome != checker.Invalid })
			noticed := slices.ContainsFunc(invalid, func(r checker.Result) bool { return r.Name == test.noticed })
			if !noticed && (test.noticed != "" || len(invalid) > 0) {
				t.Errorf("invalid: %+v, want %q", invalid, test.noticed)
			}
		})
	}
}

func (w *world) backup(machine *fsm.Machine) io.ReadCloser {
	var content bytes.Buffer
	must(w.t, machine.Backup(&content))
	return io.NopCloser(&content)
}

// beginCluster restores a backup, and gives all nodes the state of the new cluster.
func (w *world) beginCluster(backup io.ReadCloser) {
	j, err := journal.Open(w.journalPath("n1"), 9)
	must(w.t, err)
	machine := fsm.NewMachine(fsm.Config{})
	must(w.t, j.Observe(machine).Restore(backup))
	must(w.t, j.NewCluster())
	w.index, _ = machine.BeginCluster("new", fsm.Member{ID: "n1", Incarnation: "new"}, time.UnixMicro(0))
	for _, driven := range w.driven {
		must(w.t, driven.Restore(w.backup(machine)))
	}
}

// A watcher of a prefix may continue in a new cluster only from a revision that the cluster has kept.
func TestPrefixWatcherInANewCluster(t *testing.T) {
	for _, lost := range []bool{false, true} {
		w, prefix := newWorld(t), "ticket-"
		tell := func(m history.Message) {
			m.Watcher, m.Node, m.Form, m.Prefix, m.Position = "prefix-1", "n1", history.PrefixPoll, &prefix, strconv.FormatUint(w.index, 10)
			w.recorder.Message(m)
		}
		change := func() { w.change(op("ticket", part(history.Increase, "ticket-0", by("next", 1)))) }
		change()
		backup := w.backup(w.machines[0])
		w.recorder.Fault(history.Fault{Kind: history.RestoreBackup, Phase: history.Begin})
		if lost {
			change()
		}
		tell(history.Message{Listed: true})
		w.beginCluster(backup)
		w.recorder.Fault(history.Fault{Kind: history.RestoreBackup, Phase: history.End, Proof: "n1 began a new cluster"})
		change()
		tell(history.Message{Events: w.told[len(w.told)-1:], Final: true})
		must(t, w.recorder.Close())
		if r := resultOf(t, w.files().check(checker.Config{}), "watch"); (r.Outcome == checker.Invalid) != lost {
			t.Errorf("lost is %v, and the check is %s: %q", lost, r.Outcome, r.Findings)
		}
	}
}
