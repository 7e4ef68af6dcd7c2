package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"tally/bench/internal/turns"
	"tally/internal/launch/load"
)

// distanceConnections is enough that a call does not wait for a connection at the default rate.
const distanceConnections = 512

// distanceWorks are open loops. Callers that wait for each response would fall into step with the
// batches, which hides most of the waiting.
func distanceWorks(rate float64) []work {
	works := []work{
		{what: "a change on the leader", request: "increase"},
		{what: "a change on a follower", request: "increase", follower: true},
		{what: "a read on the leader", request: "read"},
		{what: "a read on a follower", request: "read", follower: true},
	}
	for i := range works {
		works[i].connections, works[i].rate = distanceConnections, rate
	}
	return works
}

// distanceCommand has a bench of its own, because its defaults differ from those of other commands.
func distanceCommand() *cobra.Command {
	b := &bench{size: 1}
	var rate float64
	c := b.command("distance", "How many round trips does a call take between distant nodes, compared with etcd?",
		func(ctx context.Context) error { return b.distance(ctx, rate) })
	c.Flags().IntVar(&b.rounds, "rounds", 3, "`number` of turns of each system")
	c.Flags().DurationVar(&b.duration, "time", 2500*time.Millisecond, "how long a turn takes")
	c.Flags().DurationVar(&b.RoundTrip, "round-trip", 70*time.Millisecond, "the round trip between any two nodes")
	c.Flags().Float64Var(&rate, "rate", 400, "`number` of calls per second, at random times")
	c.Flags().StringVar(&b.old, "old", "", "also measure the build of an older `commit`")
	return c
}

// distance measures the latency of changes and reads in round trips between the nodes.
func (b *bench) distance(ctx context.Context, rate float64) error {
	if b.RoundTrip <= 0 || rate <= 0 {
		return errors.New("--round-trip and --rate must be more than 0")
	}
	systems, err := b.startClusters(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("\nnodes %v apart, %g calls per second; round trips, p50\n", b.RoundTrip, rate)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "  call")
	for _, s := range systems {
		fmt.Fprintf(table, "\t%s\trange\tfailed", s.Name)
	}
	for _, w := range distanceWorks(rate) {
		reports, err := b.takeTurns(ctx, w, systems)
		if err != nil {
			return err
		}
		fmt.Fprint(table, "\n  ", w.what)
		for _, rounds := range reports {
			b.printRoundTrips(table, rounds)
		}
	}
	fmt.Fprintln(table)
	return table.Flush()
}

// takeTurns measures the systems in turns, and returns the reports of each.
func (b *bench) takeTurns(ctx context.Context, w work, systems []*target) ([][]load.Report, error) {
	reports := make([][]load.Report, len(systems))
	for range b.rounds {
		for i, s := range systems {
			report, err := b.turn(ctx, w, s)
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", s.Name, w.what, err)
			}
			reports[i] = append(reports[i], report)
		}
	}
	return reports, nil
}

// printRoundTrips prints the three cells of one system.
func (b *bench) printRoundTrips(table io.Writer, rounds []load.Report) {
	var roundTrips []float64
	var failed uint64
	for _, report := range rounds {
		roundTrips = append(roundTrips, float64(report.Latency.P50)/float64(b.RoundTrip))
		failed += report.Failed + report.NotSent
	}
	fmt.Fprintf(table, "\t%s\t%d", turns.Spread(2, roundTrips), failed)
}
