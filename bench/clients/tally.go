package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/rig"
	"tally/client"
	"tally/counter"
	"tally/internal/launch/load"
)

func startTally(ctx context.Context, s *subject) error { return s.startTally(ctx, rig.TallyConfig{}) }

// startSecureTally uses TLS for clients and between nodes, and gives the client a service's token.
func startSecureTally(ctx context.Context, s *subject) error {
	return s.startTally(ctx, rig.TallyConfig{Tokens: true, TLS: true})
}

func (s *subject) startTally(ctx context.Context, config rig.TallyConfig) error {
	node, err := s.rig.BuildNode(ctx, s.commit)
	if err != nil {
		return err
	}
	caller, err := s.rig.BuildCaller(ctx, s.commit, "./bench/caller")
	if err != nil {
		return err
	}
	config.Command = []string{node, "--log-level", "warn"}
	if s.tally, err = s.rig.StartTally(ctx, config); err != nil {
		return err
	}
	s.Nodes = s.tally.Nodes
	s.caller = []string{caller, "--ca-file", s.tally.CAFile, "--token", s.tally.Token}
	var options []client.Option
	if config.TLS {
		options = append(options, client.WithCAFile(s.tally.CAFile), client.WithToken(s.tally.Token))
	}
	c, err := client.New(s.tally.URLs, options...)
	if err != nil {
		return err
	}
	s.close = func() { _ = c.Close() }
	s.value = func(ctx context.Context, key string) (int64, error) { return sumOf(ctx, c, key, spreadID(key)) }
	return fill(ctx, c, s.groups)
}

// sumOf adds up all counters of the groups.
func sumOf(ctx context.Context, c *client.Client, groups ...string) (sum int64, _ error) {
	for _, group := range groups {
		reading, err := c.Get(ctx, group)
		if err != nil {
			return 0, err
		}
		for _, one := range reading.Counters {
			sum += one.Value
		}
	}
	return sum, nil
}

// fill creates groups of two counters.
func fill(ctx context.Context, c *client.Client, groups int) error {
	counters := []counter.Counter{{Key: "likes", Value: 1}, {Key: "views", Value: 1}}
	batches, failed := errgroup.WithContext(ctx)
	batches.SetLimit(4)
	for first := 0; first < groups && failed.Err() == nil; first += counter.BatchOperationsMax {
		batches.Go(func() error {
			operations := make([]counter.Operation, min(groups-first, counter.BatchOperationsMax))
			for i := range operations {
				operations[i] = counter.Operation{Kind: counter.Set, Group: groupID(first + i), Counters: counters}
			}
			_, err := c.Batch(ctx, operations)
			return err
		})
	}
	return errors.Join(batches.Wait(), ctx.Err())
}

// startCaller starts bench/caller, and waits for the end of its warm-up.
func (e entrant) startCaller(ctx context.Context, w work, groups int, duration time.Duration) (*turnClient, error) {
	flags := []string{
		fmt.Sprint("--goroutines=", w.goroutines), fmt.Sprint("--groups=", groups),
		fmt.Sprint("--reads=", w.reads), fmt.Sprint("--unbatched=", e.mode == unbatched),
		fmt.Sprint("--warmup=", warmup), fmt.Sprint("--time=", duration), "--profile=" + w.profile,
	}
	if e.mode == coalesced || e.mode == spread {
		flags = append(flags, fmt.Sprint("--coalescing=", cmp.Or(w.window, time.Millisecond)))
	}
	if e.mode == spread {
		flags = append(flags, fmt.Sprint("--spread=", spreadCounters))
	}
	child, err := rig.StartChild(ctx, slices.Concat(e.caller, flags, e.tally.URLs)...) // it finds the leader itself
	if err != nil {
		return nil, err
	}
	c := &turnClient{pid: child.Process.Pid, close: child.Close}
	c.report = func() (report load.Report, err error) {
		err = child.Receive(&report)
		return report, err
	}
	if c.warmup, err = c.report(); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}
