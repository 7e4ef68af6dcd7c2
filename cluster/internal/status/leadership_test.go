package status

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
)

// Thousands of requests can wait during an election, which needs the same processors.
func TestRequestsWithoutALeaderRarelyPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRaft(t, "n1", "n1", "n2")
		l := NewLeadership(r, NewMembers(r, ""), NewHang("n1"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		attempts := 0
		_ = l.Retry(ctx, false, func(*counter.Error) bool { return false }, func() *counter.Error {
			attempts++
			return counter.Errorf(counter.NoLeader, "no leader is known; try again, and if this lasts, check that a majority of the nodes is running")
		})
		if attempts > 10 {
			t.Errorf("a request made %d attempts in one second", attempts)
		}
	})
}

func TestOnlyDefiniteRefusalsAreRetried(t *testing.T) {
	for _, info := range counter.Codes() {
		if worthRetrying(&counter.Error{Code: info.Code}) && !info.Definite {
			t.Errorf("%s is indefinite and must not be retried", info.Code)
		}
	}
}
