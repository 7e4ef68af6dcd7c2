package reads

import (
	"strings"
	"testing"
)

func TestOnlyVotersMakeAMajority(t *testing.T) {
	for voters, want := range map[string]bool{
		"leader":                true,
		"leader follower":       true,
		"leader follower a":     true,
		"leader a":              false,
		"leader a b":            false,
		"follower a b":          false,
		"leader follower a b":   false,
		"leader follower a b c": false,
	} {
		if got := areMajority(strings.Fields(voters), "leader", "follower"); got != want {
			t.Errorf("the leader and the follower are a majority of %q: %t", voters, got)
		}
	}
}
