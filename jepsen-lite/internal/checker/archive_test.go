package checker_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

func TestRestoresAreComparedWithTheModel(t *testing.T) {
	for what, falsify := range map[string]func(*history.Restores){
		"":                     func(r *history.Restores) { r.Problems = []string{"there is a gap between a and b"} },
		"a corrupt object":     func(r *history.Restores) { r.Problems = []string{"base-1 is corrupt"} },
		"a wrong value":        func(r *history.Restores) { r.States[0].Groups["ticket-0"][0].Value++ },
		"a missing group":      func(r *history.Restores) { delete(r.States[0].Groups, "ticket-0") },
		"another group":        func(r *history.Restores) { r.States[0].Groups["other"] = r.States[0].Groups["ticket-0"] },
		"a missing last state": func(r *history.Restores) { r.States = r.States[:1] },
	} {
		w := newWorld(t)
		restores := history.Restores{Series: 1}
		restore := func() {
			state := history.RestoredState{Revision: w.index, Groups: map[string][]history.Counter{}}
			for _, g := range w.machines[0].List("", "", 1000, true).Groups {
				for _, c := range g.Counters {
					state.Groups[g.Group] = append(state.Groups[g.Group], history.Counter{Key: c.Key, Value: c.Value})
				}
			}
			restores.States = append(restores.States, state)
		}
		w.populate()
		w.change(op("ticket", part(history.Increase, "ticket-0", by("next", 1))))
		restore()
		w.change(op("ticket", part(history.Increase, "ticket-0", by("next", 1))))
		w.finish()
		restore()
		falsify(&restores)
		data, err := json.Marshal(restores)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(w.dir, history.RestoresFile), data, 0o644))
		if r := resultOf(t, w.files().check(checker.Config{}), "archive"); (r.Outcome == checker.Valid) != (what == "") {
			t.Errorf("%q: the check is %s: %q", what, r.Outcome, r.Findings)
		}
	}
}
