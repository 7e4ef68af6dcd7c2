package checker_test

import (
	"testing"

	"tally/jepsen-lite/internal/checker"
)

func goodRun(t testing.TB) *files {
	w := newWorld(t)
	w.populate()
	w.finish()
	return w.files()
}

func TestGoodRun(t *testing.T) {
	verdict := goodRun(t).check(checker.Config{})
	for _, r := range verdict.Results {
		t.Logf("%-10s %-8s %s", r.Name, r.Outcome, r.Summary)
		if r.Checked == 0 {
			t.Errorf("%s checked nothing", r.Name)
		}
	}
	if verdict.Outcome != checker.Valid {
		t.Errorf("a run in which everything is right is %s: %+v", verdict.Outcome, verdict.Results)
	}
}

func resultOf(t *testing.T, v checker.Verdict, name string) checker.Result {
	t.Helper()
	for _, r := range v.Results {
		if r.Name == name {
			return r
		}
	}
	t.Fatalf("there is no check %q", name)
	return checker.Result{}
}
