package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"tally/bench/internal/rig"
	"tally/bench/internal/turns"
	"tally/client"
)

// tableEntries is fsm.IdempotencyEntriesMax. A cluster that serves many writes always has a full table.
const tableEntries = 1 << 20

func keyedWorks() []work {
	return []work{
		{name: "change-512", goroutines: 512, modes: []mode{batched}},
		{name: "hot-512", goroutines: 512, hot: true, modes: []mode{batched}},
		{name: "read-64", goroutines: 64, reads: true},
		{name: "change-1", goroutines: 1},
	}
}

// keys compares Tally with Redis, when the writes of both are durable and safe to retry.
func (b *bench) keys(ctx context.Context) (err error) {
	systems := []*subject{{System: rig.System{Name: "tally"}, start: startTally}}
	if b.old != "" {
		systems = append(systems, &subject{System: rig.System{Name: "tally, " + b.old}, commit: b.old, start: startTally})
	}
	redis := &subject{System: rig.System{Name: redisWithKeys, Reference: true}, start: startRedisWithKeys, find: findRedis}
	if !redis.installed(ctx) {
		return errNoRedis
	}
	systems = append(systems, redis)
	defer func() { err = errors.Join(err, stopAll(systems)) }()
	running, stop := context.WithCancel(ctx)
	defer stop()
	for _, s := range systems {
		s.groups = smallGroups
		if err := s.open(ctx, &b.Rig); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		if s.tally != nil {
			go keepBusy(running, s.tally.URLs)
		}
		fmt.Printf("%s: storing %d idempotency keys\n", s.Name, b.storedKeys)
		if err := s.storeKeys(ctx, b.storedKeys); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}

	summary := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprint(summary, "  work")
	for _, s := range systems[1:] {
		fmt.Fprint(summary, "\tratio to ", s.Name)
	}
	for _, w := range keyedWorks() {
		if b.works != nil && !slices.Contains(b.works, w.name) {
			continue
		}
		if err := checkTotals(ctx, systems, func() error { return b.compare(ctx, w, "", systems) }); err != nil {
			return err
		}
		fmt.Fprint(summary, "\n  ", w.name)
		for _, s := range systems[1:] {
			fmt.Fprintf(summary, "\t%.2f", turns.Median(turns.Ratios(systems[0].rates[w.name], s.rates[w.name])))
		}
	}
	fmt.Println("\nTally's rates")
	fmt.Fprintln(summary)
	return summary.Flush()
}

// storeKeys sends at least count writes, each of which leaves an idempotency key.
func (s *subject) storeKeys(ctx context.Context, count uint64) error {
	for stored := uint64(0); stored < count; {
		c, err := entrant{s, batched}.startClient(ctx, work{goroutines: 2048}, 2*time.Second)
		if err != nil {
			return err
		}
		report, err := c.report()
		if err := errors.Join(err, c.close(), ctx.Err()); err != nil {
			return err
		}
		if report.Acknowledged == 0 {
			return fmt.Errorf("no write succeeded: %v", report.Failures)
		}
		stored += c.warmup.Acknowledged + report.Acknowledged
	}
	return nil
}

// keepBusy sends a few writes per second. Idle nodes take a snapshot, which would slow down the turn of
// another system.
func keepBusy(ctx context.Context, urls []string) {
	c, err := client.New(urls)
	if err != nil {
		return // startTally has accepted the same URLs
	}
	defer func() { _ = c.Close() }()
	for ticks := time.Tick(300 * time.Millisecond); ctx.Err() == nil; <-ticks {
		_, _ = c.Counter("busy", "writes").Add(ctx, 1) // the turns report a failing cluster
	}
}
