package checker_test

import (
	"fmt"
	"testing"

	"tally/jepsen-lite/checker"
	"tally/jepsen-lite/history"
)

// Slow disks keep many changes in flight. If their groups were checked together, porcupine would try
// every subset of the changes before it puts the read first.
func TestConcurrentChangesOfIndependentGroupsAreDecided(t *testing.T) {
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
