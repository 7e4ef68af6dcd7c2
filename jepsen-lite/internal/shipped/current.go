//go:build linux

package shipped

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tally/client"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/proc"
)

const (
	lookInterval = 20 * time.Millisecond
	// majorityTimeout is how long the nodes may take to acknowledge a beat.
	majorityTimeout = 30 * time.Second
)

// AwaitCurrent waits until every task is current, and records how long each has taken. The time
// begins when the nodes acknowledge a new beat, which proves that a majority is healthy. A task that
// exceeds the limit is recorded as behind, and is no error. Tasks on the excused routes are left out.
func (s *Suite) AwaitCurrent(ctx context.Context, when string, limit time.Duration, excused ...string) error {
	now := s.config.Recorder.Now
	asked := now()
	for s.beats.acknowledged() < asked {
		if now()-asked > majorityTimeout {
			return fmt.Errorf("no node has acknowledged a change within %v %s", majorityTimeout, when)
		}
		if !proc.Sleep(ctx, lookInterval) {
			return context.Cause(ctx)
		}
	}

	beat, began := s.beats.acknowledged(), now()
	waiting := slices.DeleteFunc(slices.Clone(s.tasks), func(t *task) bool {
		return t.pauses && !s.ending.Load() || slices.Contains(excused, t.route)
	})
	for len(waiting) > 0 {
		if !proc.Sleep(ctx, lookInterval) {
			return context.Cause(ctx)
		}
		took := now() - began
		var behind []*task
		for _, t := range waiting {
			current := time.Duration(t.current.Load()) >= beat
			if current || took > limit {
				t.report(history.Report{Lag: &history.Lag{When: when, Took: took, Limit: limit, Behind: !current}})
			} else {
				behind = append(behind, t)
			}
		}
		waiting = behind
	}
	return nil
}

// AwaitEnd is AwaitCurrent after the last fault. It also waits for the consumers that pause.
func (s *Suite) AwaitEnd(ctx context.Context, limit time.Duration) error {
	s.ending.Store(true)
	return s.AwaitCurrent(ctx, "at the end", limit+pauseMax)
}

// FinalRead records the counters of all changes. Call it after Run has returned.
func (s *Suite) FinalRead(ctx context.Context) error {
	c, err := client.New([]string{s.config.Nodes[0].URL})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	final := map[string]int64{}
	for group, err := range c.Groups(ctx, prefix, client.IncludeCounters()) {
		if err != nil {
			return fmt.Errorf("the final read: %w", err)
		}
		for _, one := range group.Counters {
			final[one.Key] = one.Value
		}
	}
	s.config.Recorder.Report(history.Report{Final: &final})
	return s.config.Recorder.Err()
}
