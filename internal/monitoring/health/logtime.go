package health

import (
	"fmt"
	"time"
)

// keyAgeMax is fsm.IdempotencyAgeMaxMs. If log time is that far ahead, a key from a correct clock is too
// old on its first attempt.
const keyAgeMax = 10 * time.Minute

// logTime judges whether log time is ahead of the clocks. The nodes cannot know whether their clocks
// were ahead earlier or are behind now, so the advice covers both.
func (j *judge) logTime() {
	const code = "log_time_ahead"
	ahead := time.Duration(j.ofLeader().Symptoms.LogTimeAheadSeconds) * time.Second
	text := fmt.Sprintf("log time is %v ahead of the nodes' clocks, so counters can expire early", ahead)
	next := fmt.Sprintf("if the clocks are behind, correct them; if they are right, wait about %.0f minutes", 2*ahead.Minutes())
	switch {
	case ahead >= keyAgeMax:
		j.critical(code, text+", and writes with UUIDv7 keys from correct clocks are refused",
			`if the clocks are behind, correct them; if they are right, restore a new backup with --reset-time, as in docs/operating/backup.md#a-clock-was-ahead`)
	case ahead > 0:
		j.warning(code, text, next)
	}
}
