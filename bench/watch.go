package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"tally/bench/internal/turns"
	"tally/bench/internal/wire"
	"tally/internal/launch"
	"tally/internal/launch/load"
)

const (
	idleStreams    = 10_000
	writers        = 64
	replayDuration = 3 * time.Second // nodes retain about twice this much event history
)

// watch measures what event streams cost, how long changes take to reach them, and how fast a client
// that was away catches up.
//
// This program reads the streams on the same processors as the nodes. With 10,000 streams, its own
// work is a considerable part of the delay.
func (b *bench) watch(ctx context.Context) error {
	tally, err := b.tally(ctx, "tally", b.program)
	if err != nil {
		return err
	}
	leader, err := tally.leader(ctx)
	if err != nil {
		return err
	}
	node := tally.Nodes[leader]
	// Measure idle streams first, because memory left over from earlier streams would distort the
	// result.
	if err := b.idle(ctx, tally, node); err != nil {
		return err
	}
	if err := b.delays(ctx, node, 10_000, 1, 1, 5); err != nil {
		return err
	}
	if err := b.delays(ctx, node, 1_000, 10, 1_000, 850); err != nil {
		return err
	}
	return b.replay(ctx, tally, node)
}

// idle compares a cluster that has many idle streams with one that has none.
func (b *bench) idle(ctx context.Context, watched *target, node *launch.Node) error {
	plain, err := b.tally(ctx, "tally", b.program)
	if err != nil {
		return err
	}
	increases := work{request: "increase", connections: 64}
	if _, err := b.turn(ctx, increases, watched); err != nil {
		return err
	}
	before, err := memoryOf(node)
	if err != nil {
		return err
	}
	s, err := openWatchers(ctx, node.HTTPAddr, idleStreams, func(stream int) string {
		return fmt.Sprintf("/v1/groups/idle:%d/watch", stream)
	})
	if err != nil {
		return err
	}
	defer s.close()
	after, err := memoryOf(node)
	if err != nil {
		return err
	}
	fmt.Printf("\nmemory of an idle stream: %d KB\n", (after.idle-before.idle)/idleStreams/1000)
	return b.compare(ctx, "changes over 64 connections, without and with 10,000 idle streams", []turns.Contender{
		{Name: "without", Turn: func(ctx context.Context) (load.Report, error) { return b.turn(ctx, increases, plain) }},
		{Name: "with", Turn: func(ctx context.Context) (load.Report, error) { return b.turn(ctx, increases, watched) }},
	})
}

// delays measures event delivery latency. It opens streams that watch groupsEach groups each, and
// makes changes at a fixed rate.
func (b *bench) delays(ctx context.Context, node *launch.Node, streams, groupsEach, groups int, rate float64) error {
	s, err := openWatchers(ctx, node.HTTPAddr, streams, func(stream int) string {
		var query []string
		for i := range groupsEach {
			query = append(query, "group="+group((stream*groupsEach+i)%groups))
		}
		return "/v1/watch?" + strings.Join(query, "&")
	})
	if err != nil {
		return err
	}
	defer s.close()
	fmt.Printf("\n%d streams of %d of %d groups, %g changes per second\n", streams, groupsEach, groups, rate)
	changes, err := makeChanges(ctx, node, groups, load.Config{
		// Each connection sends a request per second or more, because nodes close idle connections.
		Rate: rate, Even: true, Workers: min(writers, int(rate)), Duration: b.duration,
	})
	if err != nil {
		return err
	}
	if err := s.await(ctx, changes*streams*groupsEach/groups); err != nil {
		return err
	}
	delay := s.delays.Summary()
	fmt.Printf("  delay since the change was sent: p50 %.2f ms, p99 %.2f ms\n", turns.Milliseconds(delay.P50), turns.Milliseconds(delay.P99))
	return nil
}

// makeChanges sets a counter of each group in turn to the time at which the request is sent. It
// returns the number of acknowledged changes.
func makeChanges(ctx context.Context, node *launch.Node, groups int, config load.Config) (int, error) {
	config.Drain = drain
	config.Call = wire.Over([]string{node.HTTPAddr}, config.Workers, func(number int) []byte {
		return wire.HTTPRequest("PUT", "/v1/groups/"+group(number%groups)+"/counters/sent", fmt.Sprintf(`{"value":%d}`, time.Now().UnixNano()))
	}, wire.ReadHTTP)
	report, err := load.Run(ctx, config)
	if report.Failed+report.NotSent > 0 {
		fmt.Printf("  %d changes failed, and %d were not sent in time\n", report.Failed, report.NotSent)
	}
	return int(report.Acknowledged), errors.Join(err, ctx.Err())
}

// replay measures how fast a client receives the events since its last position.
func (b *bench) replay(ctx context.Context, tally *target, node *launch.Node) error {
	c, err := tally.client()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	position, err := c.Get(ctx, group(0))
	if err != nil {
		return err
	}
	changes, err := makeChanges(ctx, node, 1, load.Config{Workers: writers, Duration: replayDuration})
	if err != nil {
		return err
	}
	var perSecond []float64
	for range b.rounds {
		begin := time.Now()
		s, err := openWatchers(ctx, node.HTTPAddr, 1, func(int) string {
			return fmt.Sprintf("/v1/groups/%s/watch?after=%d", group(0), position.Revision)
		})
		if err != nil {
			return err
		}
		err = s.await(ctx, changes)
		s.close()
		if err != nil {
			return err
		}
		perSecond = append(perSecond, float64(changes)/time.Since(begin).Seconds())
	}
	fmt.Printf("\na client that missed %d events receives %.0f per second\n", changes, turns.Median(perSecond))
	return nil
}
