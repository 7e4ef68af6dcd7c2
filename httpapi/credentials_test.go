package httpapi_test

import (
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
)

func TestRateLimitSaysWhoseRequestItRefused(t *testing.T) {
	onFollower(t, func(a *api, _ *clustertest.Cluster) {
		read := func() reply {
			return a.do("GET", "/v1/groups/g/counters", "", "Authorization", "Bearer token", identity.UserHeader, "ann")
		}
		for range 20 {
			read().ok()
		}
		refused := read()
		refused.problem(counter.RateLimited)
		// printf 'Bearer token\nann' | sha256sum
		if want := `"credentialsHash":"7e829bd085bce8c28383a119784fb96e"`; !strings.Contains(refused.body, want) {
			t.Errorf("got %s, want %s", refused.body, want)
		}
	})
}
