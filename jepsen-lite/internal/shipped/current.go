//go:build linux

package shipped

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tally/client"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
)

const (
	// GapGrace is the additional time for consumers if the history may have a gap. They ask the nodes
	// for up to 15 seconds before they report it, and then copy all groups.
	GapGrace = 25 * time.Second

	lookInterval = 20 * time.Millisecond
	// majorityTimeout is how long the nodes may take to acknowledge a beat.
	majorityTimeout = 30 * time.Second
)

// Demand says which tasks must be current, and how soon.
type Demand struct {
	When  string // such as "after kill-leader"
	Limit time.Duration
	// ConsumerGrace is added to the limit of consumers.
	ConsumerGrace time.Duration
	// Excused is a route whose tasks are left out, or "".
	Excused string
}

func (d Demand) limitOf(t *task) time.Duration {
	if t.consumes {
		return d.Limit + d.ConsumerGrace
	}
	return d.Limit
}

// AwaitCurrent waits until every task is current, and records how long each has taken. The time
// begins when the nodes acknowledge a new beat, which proves that a majority is healthy. A task that
// exceeds the limit is recorded as behind, and is no error.
func (s *Suite) AwaitCurrent(ctx context.Context, d Demand) error {
	now := s.config.Recorder.Now
	asked := now()
	for s.beats.acknowledged() < asked {
		if now()-asked > majorityTimeout {
			return fmt.Errorf("no node has acknowledged a change within %v %s", majorityTimeout, d.When)
		}
		if !proc.Sleep(ctx, lookInterval) {
			return context.Cause(ctx)
		}
	}

	beat, began := s.beats.acknowledged(), now()
	waiting := slices.DeleteFunc(slices.Clone(s.tasks), func(t *task) bool {
		return t.pauses && !s.ending.Load() || t.route == d.Excused
	})
	for len(waiting) > 0 {
		if !proc.Sleep(ctx, lookInterval) {
			return context.Cause(ctx)
		}
		took := now() - began
		var behind []*task
		for _, t := range waiting {
			current, limit := time.Duration(t.current.Load()) >= beat, d.limitOf(t)
			if current || took > limit {
				t.report(history.Report{Lag: &history.Lag{When: d.When, Took: took, Limit: limit, Behind: !current}})
			} else {
				behind = append(behind, t)
			}
		}
		waiting = behind
	}
	return nil
}

// AwaitEnd is AwaitCurrent after the last fault. It also waits for the consumers that pause, and
// for a cut socket on each route.
func (s *Suite) AwaitEnd(ctx context.Context, limit time.Duration) error {
	s.ending.Store(true)
	if err := s.AwaitCurrent(ctx, Demand{When: "at the end", Limit: limit, ConsumerGrace: pauseMax + GapGrace}); err != nil {
		return err
	}
	for _, c := range s.cutClients {
		if err := c.awaitCut(ctx); err != nil {
			return err
		}
	}
	return nil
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
