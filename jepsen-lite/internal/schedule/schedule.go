// Package schedule says when faults happen, and how long they last.
package schedule

import (
	"fmt"
	"strings"
	"time"
)

// Schedule adjusts the faults of a run. The zero value means short faults in random order.
type Schedule struct {
	// Steps replace the random order. Each happens once, even after the run's time is over.
	Steps []Step
	// EveryKind continues after the run's time until each kind has had a turn.
	EveryKind bool
	// Long is the duration of faults that must outlast requests. 0 means that there are none.
	Long time.Duration
	// Election is how long the nodes wait for a leader and for votes, in one attempt.
	Election time.Duration
	// StorageTimeout is how long a disk may hang before its node exits.
	StorageTimeout time.Duration
	// Stop is closed to end random faults early. The current fault is still proved and healed.
	Stop <-chan struct{}
}

// Stopped reports whether Stop is closed.
func (s Schedule) Stopped() bool {
	select {
	case <-s.Stop:
		return true
	default:
		return false
	}
}

// Step is one fault of a scenario.
type Step struct {
	Kind     string
	Duration time.Duration // 0 means that the seed decides
}

// ParseSteps parses a scenario such as "partition-leader:5s,kill-follower".
func ParseSteps(text string) ([]Step, error) {
	var steps []Step
	for word := range strings.SplitSeq(text, ",") {
		kind, duration, timed := strings.Cut(strings.TrimSpace(word), ":")
		step := Step{Kind: kind}
		var err error
		if timed {
			step.Duration, err = time.ParseDuration(duration)
		}
		if kind == "" || err != nil || timed && step.Duration <= 0 {
			return nil, fmt.Errorf("%q is not a step; write FAULT or FAULT:DURATION, such as partition-leader:5s", word)
		}
		steps = append(steps, step)
	}
	return steps, nil
}
