package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/rig"
	"tally/bench/internal/turns"
	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/launch/load"
)

// situation is something large that happens to a node of its own. measure prints its results.
type situation struct {
	name    string
	measure func(context.Context, *launch.Node, *client.Client) error
	flags   []string // of the node
}

func (s situation) String() string { return s.name }

const (
	probeRate     = 200 // unrelated changes per second
	probeInterval = time.Second / probeRate
	// stateBytesPerItem makes the state 100 MiB for a million items.
	stateBytesPerItem = float64(100<<20) / 1e6
)

func (b *bench) situations() []situation {
	return []situation{
		{name: "delete", measure: b.manyHolds("is deleted", func(ctx context.Context, c *client.Client) (counter.Result, error) {
			return c.Delete(ctx, "stream", "viewers")
		})},
		{name: "expire", measure: b.manyHolds("expires", func(ctx context.Context, c *client.Client) (counter.Result, error) {
			return c.Increase(ctx, "stream", map[string]int64{"viewers": 1}, client.Expire(at(time.Now().Add(b.duration/10))))
		})},
		{name: "contributors", measure: b.manyContributors},
		{name: "ranking", measure: b.largeRanking},
		{name: "usage", measure: b.usage},
		{name: "midnight", measure: b.midnight},
		{name: "memory", measure: b.fullState, flags: []string{"--state-bytes-max", strconv.FormatFloat(float64(b.size)*stateBytesPerItem, 'f', 0, 64)}},
	}
}

// pauses measures what large counters and a large state cost the other callers of a node.
func (b *bench) pauses(ctx context.Context) error {
	situations, err := choose(b.situations(), b.works)
	if err != nil {
		return err
	}
	for _, s := range situations {
		n, err := b.single(b.program, s.flags...)
		if err != nil {
			return err
		}
		if _, err := startReady(ctx, n); err != nil {
			return err
		}
		c, err := client.New([]string{n.URL()})
		if err != nil {
			return err
		}
		if err := errors.Join(s.measure(ctx, n, c), c.Close(), n.Kill()); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// manyHolds measures the longest wait of unrelated changes while end removes a counter with many
// holds.
func (b *bench) manyHolds(what string, end func(context.Context, *client.Client) (counter.Result, error)) func(context.Context, *launch.Node, *client.Client) error {
	return func(ctx context.Context, n *launch.Node, c *client.Client) error {
		err := fill(ctx, n, b.size, func(i int) counter.Operation {
			return counter.Operation{
				Kind: counter.Increase, Group: "stream", Counters: []counter.Counter{{Key: "viewers", Value: 1}},
				Hold: fmt.Sprintf("viewer:%07d", i), Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: time.Hour.Milliseconds()},
			}
		})
		if err != nil {
			return err
		}
		if err := awaitShortLog(ctx, n); err != nil {
			return err
		}
		var ending errgroup.Group
		ending.Go(func() error {
			if err := rig.Sleep(ctx, warmup+b.duration/10); err != nil {
				return err
			}
			_, err := end(ctx, c)
			return err
		})
		report, err := b.load(ctx, 1, probeRate, func(ctx context.Context, _ int) error {
			_, err := c.Increase(ctx, "unrelated", map[string]int64{"likes": 1})
			return err
		})
		if err := errors.Join(err, ending.Wait()); err != nil {
			return err
		}
		if left, err := c.Get(ctx, "stream"); err != nil || len(left.Counters) > 0 {
			return errors.Join(errors.New("the counter did not end during the measurement"), err)
		}
		fmt.Printf("a counter with %d holds %s: other changes take %.1f ms, at most %.1f ms; %d failed\n",
			b.size, what, turns.Milliseconds(report.Latency.P50), turns.Milliseconds(report.Latency.Max), report.Failed+report.NotSent)
		return nil
	}
}

// manyContributors deletes a counter with many contributions.
func (b *bench) manyContributors(ctx context.Context, n *launch.Node, c *client.Client) error {
	what := fmt.Sprintf("a counter with %d contributors is deleted", b.size)
	return b.disturb(ctx, n, c, what, board{b.size, shortID}.contribute, func(ctx context.Context, _ *launch.Node) error {
		_, err := c.Delete(ctx, "stream", "gifts")
		return err
	})
}

// largeRanking declares a ranking of many groups, and waits until it is built.
func (b *bench) largeRanking(ctx context.Context, n *launch.Node, c *client.Client) error {
	entries := board{b.size, shortID}
	return b.disturb(ctx, n, c, fmt.Sprintf("a ranking of %d groups is built", b.size), entries.setGroups, entries.rankGroups)
}

// usage reads the pages of "tally usage" for many groups. Each is a part of its own and has a
// contribution, which makes the most work.
func (b *bench) usage(ctx context.Context, n *launch.Node, c *client.Client) error {
	prepare := func(ctx context.Context, n *launch.Node) error {
		return fill(ctx, n, b.size, func(i int) counter.Operation {
			return counter.Operation{Kind: counter.Contribute, Group: group(i), Contributor: "ann", Counters: []counter.Counter{{Key: "likes", Value: 1}}}
		})
	}
	return b.disturb(ctx, n, c, fmt.Sprintf("tally usage measures %d groups", b.size), prepare, func(ctx context.Context, n *launch.Node) error {
		contributions := 0
		for cursor := ""; ; {
			body, err := rig.Get(ctx, n.URL()+"/v1/cluster/usage?prefix=group:"+cursor)
			if err != nil {
				return err
			}
			var page struct {
				Total struct{ Contributions int }
				Next  string
			}
			if err := json.Unmarshal(body, &page); err != nil {
				return err
			}
			if contributions += page.Total.Contributions; page.Next == "" {
				break
			}
			cursor = "&cursor=" + page.Next
		}
		if contributions != b.size {
			return fmt.Errorf("the pages have %d contributions", contributions)
		}
		return nil
	})
}

// disturb prepares a node, and then measures unrelated changes from before event begins until a
// while after it has returned.
func (b *bench) disturb(ctx context.Context, n *launch.Node, c *client.Client, what string, prepare, event func(context.Context, *launch.Node) error) error {
	if err := prepare(ctx, n); err != nil {
		return err
	}
	if err := awaitShortLog(ctx, n); err != nil {
		return err
	}
	var took time.Duration
	var happening errgroup.Group
	probing, stop := context.WithCancel(ctx)
	defer stop()
	happening.Go(func() error {
		defer stop()
		if err := rig.Sleep(ctx, warmup); err != nil {
			return err
		}
		begin := time.Now()
		err := event(ctx, n)
		took = time.Since(begin)
		return errors.Join(err, rig.Sleep(ctx, b.duration/2))
	})
	// Each change follows the previous one at once, so that no pause falls between them.
	latencies := load.NewLatencies()
	var err error
	for err == nil && probing.Err() == nil {
		begin := time.Now()
		_, err = c.Increase(ctx, "unrelated", map[string]int64{"likes": 1})
		latencies.Record(time.Since(begin))
	}
	if err := errors.Join(err, happening.Wait()); err != nil {
		return err
	}
	waits := latencies.Summary()
	fmt.Printf("%s in %.3f s: other changes take %.1f ms, at most %.1f ms\n", what, took.Seconds(), turns.Milliseconds(waits.P50), turns.Milliseconds(waits.Max))
	return nil
}

// midnight lets many counters expire at once. It measures how late an unrelated hold is undone that
// ends just after them, and how long pages of their groups take meanwhile.
func (b *bench) midnight(ctx context.Context, n *launch.Node, c *client.Client) error {
	increase := func(expiry counter.Expiry) error {
		return fill(ctx, n, b.size, func(i int) counter.Operation {
			return counter.Operation{Kind: counter.Increase, Group: group(i), Counters: []counter.Counter{{Key: "calls", Value: 1}}, Expiry: expiry}
		})
	}
	// The first pass shows how far away midnight must be for the second to end before it.
	begin := time.Now()
	if err := increase(counter.Expiry{}); err != nil {
		return err
	}
	midnight := time.Now().Add(3*time.Since(begin) + time.Second)
	holdEnds := midnight.Add(50 * time.Millisecond)
	if err := increase(at(midnight)); err != nil {
		return err
	}
	seat := map[string]int64{"sold": 1}
	if _, err := c.Increase(ctx, "show", seat, client.Hold("cart"), client.Expire(at(holdEnds))); err != nil {
		return err
	}
	if time.Now().After(midnight) {
		return errors.New("the counters expired before all were written; try again on an idle machine")
	}
	var late, page time.Duration
	callers, ctx := errgroup.WithContext(ctx)
	callers.Go(func() error {
		for wait := time.Until(holdEnds); rig.Sleep(ctx, wait) == nil; wait = probeInterval {
			if _, err := c.Increase(ctx, "show", seat, client.Max(1)); !hasCode(err, counter.OutOfBounds) {
				late = time.Since(holdEnds)
				return err
			}
		}
		return ctx.Err()
	})
	callers.Go(func() error {
		for wait := time.Until(holdEnds); rig.Sleep(ctx, wait) == nil; wait = b.duration / 10 {
			begin := time.Now()
			_, err := rig.Get(ctx, n.URL()+"/v1/groups?prefix=group:")
			if page = max(page, time.Since(begin)); err != nil || time.Since(midnight) > b.duration {
				return err
			}
		}
		return ctx.Err()
	})
	if err := callers.Wait(); err != nil {
		return err
	}
	fmt.Printf("%d counters expire at once: a hold is undone %.1f ms late; a page of their groups takes at most %.1f ms\n",
		b.size, turns.Milliseconds(late), turns.Milliseconds(page))
	return nil
}

// fullState adds groups until the node refuses them, and measures the peak of its memory.
func (b *bench) fullState(ctx context.Context, n *launch.Node, _ *client.Client) error {
	if err := fill(ctx, n, 100*b.size, b.filledGroup); !hasCode(err, counter.StateFull) {
		return errors.Join(errors.New("the state did not become full"), err)
	}
	if err := awaitShortLog(ctx, n); err != nil {
		return err
	}
	state, err := metric(ctx, n, "tally_fsm_bytes")
	if err != nil {
		return err
	}
	m, err := memoryOf(n)
	if err != nil {
		return err
	}
	fmt.Printf("a full state of %.0f MiB: the node takes at most %d MiB; twice the state and 64 MiB are %.0f MiB\n",
		state/(1<<20), m.peak>>20, 2*state/(1<<20)+64)
	return nil
}

func at(t time.Time) counter.Expiry { return counter.Expiry{Rule: counter.ExpireAt, Ms: t.UnixMilli()} }

func hasCode(err error, code counter.Code) bool {
	refused, ok := errors.AsType[*counter.Error](err)
	return ok && refused.Code == code
}
