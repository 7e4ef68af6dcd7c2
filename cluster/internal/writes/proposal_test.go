package writes

import (
	"slices"
	"testing"

	"tally/counter"
)

func withKey(user, key string) *proposal {
	return &proposal{mutation: &counter.Mutation{User: user, IdempotencyKey: key}}
}

func TestRetryWaitsForTheAttemptInFlight(t *testing.T) {
	keys := inFlightKeys{}
	first, second, third := withKey("ann", "k"), withKey("ann", "k"), withKey("ann", "k")
	if !keys.add(first) {
		t.Fatal("the first attempt must not wait")
	}
	if keys.add(second) || keys.add(third) {
		t.Fatal("a retry must wait while the first attempt is in flight")
	}
	if released := keys.remove(first); !slices.Equal(released, []*proposal{second, third}) {
		t.Errorf("released %v", released)
	}
	if !keys.add(second) || keys.add(third) {
		t.Error("after the first attempt, only one retry may be in flight")
	}
}

func TestInFlightKeysAreScopedToTheUser(t *testing.T) {
	keys := inFlightKeys{}
	for _, p := range []*proposal{withKey("ann", "k"), withKey("bob", "k"), withKey("", "k"), withKey("ann", "l")} {
		if !keys.add(p) {
			t.Errorf("%q of %q waits for another user or key", p.mutation.IdempotencyKey, p.mutation.User)
		}
	}
}
