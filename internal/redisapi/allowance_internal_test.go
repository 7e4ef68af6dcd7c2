package redisapi

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestEachUserHasAnAllowanceInEachPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a allowances
		for range 2 {
			for _, user := range []string{"ann", "bob"} {
				if err := a.take(user, allowanceBytes); err != nil {
					t.Errorf("%s is refused within the allowance: %v", user, err)
				}
				if a.take(user, 1) == nil {
					t.Errorf("%s has exceeded the allowance", user)
				}
			}
			time.Sleep(allowancePeriod)
		}
	})
}

// The steady rate is all that 0.19.0 allowed, so its programs rely on it.
func TestAllowanceBoundsAUserWhoNeverStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a allowances
		takeAll := func() (replies int) {
			for a.take("ann", onceReplyBytesMax) == nil {
				replies++
			}
			return replies
		}
		if got := takeAll(); got != 20 {
			t.Errorf("a burst has %d of the largest replies, want 20", got)
		}
		for minute := range 30 {
			time.Sleep(time.Minute)
			if got := takeAll(); got != 2 {
				t.Errorf("minute %d has %d of the largest replies, want 2", minute+1, got)
			}
		}
	})
}

func TestFullAllowancesAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a allowances
		for _, user := range []string{"ann", "bob", "cem"} {
			if err := a.take(user, allowanceBytes); err != nil {
				t.Fatal(err)
			}
			time.Sleep(allowancePeriod / 2)
		}
		if _, kept := a.buckets["ann"]; kept || len(a.buckets) != 2 {
			t.Errorf("the node remembers %v, want bob and cem", a.buckets)
		}
	})
}
