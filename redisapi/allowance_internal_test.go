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
