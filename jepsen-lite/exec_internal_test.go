//go:build linux

package main

import (
	"strings"
	"testing"
	"time"

	"tally/jepsen-lite/internal/nemesis"
)

func TestMissedSteps(t *testing.T) {
	steps := []nemesis.Fault{{Kind: "partition-leader", End: 5 * time.Second}, {Kind: "kill-follower", Begin: 6 * time.Second}}
	if got := missedSteps(steps, time.Second); len(got) != 1 || !strings.Contains(got[0], "kill-follower") {
		t.Errorf("a short command missed %q, want only kill-follower", got)
	}
	if got := missedSteps(steps, time.Minute); len(got) != 0 {
		t.Errorf("a long command missed %q", got)
	}
}
