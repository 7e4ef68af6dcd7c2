package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/fsm"
)

// Thousands of requests can wait during an election, which needs the same processors.
func TestRequestsWithoutALeaderRarelyPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRaft(t, "n1", "n1", "n2")
		r.machine, r.tasks = fsm.NewMachine(fsm.Config{}), newTasks()
		l := newLeadership(r, newMembers(r, nil, ""))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		attempts := 0
		_ = l.retry(ctx, false, isFinal, func() *counter.Error {
			attempts++
			return counter.Errorf(counter.NoLeader, "no leader is known")
		})
		if attempts > 10 {
			t.Errorf("a request made %d attempts in one second", attempts)
		}
	})
}
