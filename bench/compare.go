package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"tally/bench/internal/proc"
	"tally/bench/internal/turns"
	"tally/bench/internal/wire"
	"tally/internal/launch"
	"tally/internal/launch/load"
)

const (
	warmup = 500 * time.Millisecond
	drain  = 5 * time.Second
)

// load sends requests for one turn: in a closed loop if the rate is 0, otherwise in an open loop.
func (b *bench) load(ctx context.Context, workers int, rate float64, send wire.Sender) (load.Report, error) {
	report, err := load.Run(ctx, load.Config{
		Workers: workers, Rate: rate, Warmup: warmup, Duration: b.duration, Drain: drain,
		Call: send, Classify: error.Error,
	})
	switch {
	case err != nil:
		return report, err
	case report.Interrupted:
		return report, ctx.Err()
	case report.Acknowledged == 0:
		return report, fmt.Errorf("no request succeeded: %v", report.Failures)
	}
	return report, nil
}

// compare measures the contenders in turns and prints a table.
func (b *bench) compare(ctx context.Context, title string, contenders []turns.Contender) error {
	return turns.Compare(ctx, os.Stdout, title, b.rounds, contenders)
}

// withLeaderCPU runs a turn, which returns how many commands it has sent, including those of a
// warm-up. It records the leader's CPU time for each.
func withLeaderCPU(costs *turns.Costs, leader *launch.Node, turn func() (load.Report, int, error)) (load.Report, error) {
	before := proc.CPUTime(leader.Process.PID)
	report, commands, err := turn()
	used := proc.CPUTime(leader.Process.PID) - before
	costs.Add("leader's CPU µs", float64(used.Microseconds())/float64(commands))
	return report, err
}

// profileLeader gives c one more turn and profiles the leader of s meanwhile, if profiles are wanted.
func (b *bench) profileLeader(ctx context.Context, name string, s *target, c turns.Contender) error {
	if b.Profiles == "" {
		return nil
	}
	leader, err := s.leader(ctx)
	if err != nil {
		return err
	}
	return b.Profile(ctx, name, s.Nodes[leader], func() error {
		_, err := c.Turn(ctx)
		return err
	})
}
