package checker_test

import (
	"testing"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

// view records the reply to a query of the groups.
func (w *world) view(groups ...string) {
	v := history.View{Viewer: "viewer", Node: "n1", Sent: w.now, Revision: w.index}
	for _, reading := range w.machines[0].ReadGroups(groups, nil) {
		v.Results = append(v.Results, history.Shown{Part: history.Part{Kind: history.Read, Group: reading.Group}, Revision: w.index,
			Outcome: history.Outcome{Group: reading.Group, Counters: countersOf(reading.Counters), Expires: expiriesOf(reading.Counters, reading.Expires)}})
	}
	w.recorder.View(v)
}

func TestFalsifiedViews(t *testing.T) {
	for name, falsify := range map[string]func(earlier, v *history.View){
		"a wrong value":          func(_, v *history.View) { v.Results[1].Outcome.Counters[0].Value++ },
		"parts of two revisions": func(earlier, v *history.View) { v.Results[1], v.Viewer, v.Sent = earlier.Results[1], "other", 0 },
		"an old reply": func(earlier, v *history.View) {
			v.Results, v.Revision, v.Viewer = earlier.Results, earlier.Revision, "other"
		},
		"a stream that goes back":    func(earlier, v *history.View) { v.Results, v.Revision, v.Sent = earlier.Results, 0, 0 },
		"a last change that is lost": func(earlier, v *history.View) { v.Results, v.Final = earlier.Results, true },
	} {
		f := goodRun(t)
		var views []*history.View
		for _, e := range f.history {
			if e.View != nil {
				views = append(views, e.View)
			}
		}
		falsify(views[1], views[4])
		if r := resultOf(t, f.check(checker.Config{}), "queries"); r.Outcome != checker.Invalid {
			t.Errorf("%s: the check is %s", name, r.Outcome)
		}
	}
}
