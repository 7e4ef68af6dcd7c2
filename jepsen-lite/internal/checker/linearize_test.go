package checker_test

import (
	"fmt"
	"testing"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

// Slow disks keep many changes in flight. A full search would try every subset of them before it
// puts the read first.
func TestManyConcurrentChangesAreDecided(t *testing.T) {
	w := newWorld(t)
	w.populate()
	var commits []func()
	for i := range 40 {
		change := op("bulk", part(history.Increase, fmt.Sprintf("bulk-0.%d", i), by("k", 1)))
		id := w.invoke(change)
		process := w.process
		commits = append(commits, func() { w.reply(process, id, w.commit(id, change)) })
	}
	w.read(op("bulk", part(history.Read, "bulk-0.0")))
	for _, commit := range commits {
		commit()
	}
	w.finish()

	got := resultOf(t, w.files().check(checker.Config{}), "linear")
	if got.Outcome != checker.Valid {
		t.Errorf("got %+v", got)
	}
}
