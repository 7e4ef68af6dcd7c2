package main

import (
	"strings"
	"testing"

	"tally/counter"
)

func TestDescribeHandover(t *testing.T) {
	members := []counter.Member{
		{ID: "n1", Voter: true, Reachable: true},
		{ID: "n2", Voter: true, Reachable: true, LeaderPriority: 1},
		{ID: "n3", Voter: true, Reachable: true, LeaderPriority: 1},
		{ID: "replica", Reachable: true, LeaderPriority: 2},
		{ID: "silent", Voter: true},
	}
	for leader, want := range map[string]string{"n1": "this will not last: n2", "n2": "", "n3": "", "silent": ""} {
		text := describeHandover(counter.Cluster{Leader: &counter.Leader{ID: leader}, Members: members})
		if got, _, _ := strings.Cut(text, " has "); got != want {
			t.Errorf("%s leads: %q, want %q", leader, text, want)
		}
	}
}
