package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"text/tabwriter"

	"tally/bench/internal/turns"
	"tally/internal/launch"
)

// start measures restarts, and profiles one more if that is wanted.
func (b *bench) start(ctx context.Context) error {
	n, err := b.restarts(ctx, b.size)
	if err != nil || b.Profiles == "" {
		return err
	}
	if err := n.Start(); err != nil {
		return err
	}
	return b.Profile(ctx, "start", n, func() error { return n.AwaitReady(ctx) })
}

// restarts prints how long a node with many groups takes to be ready after it was killed. Each build
// starts from data that it has written itself. It returns the stopped node of this tree.
func (b *bench) restarts(ctx context.Context, groups int) (*launch.Node, error) {
	variants, err := b.variants(ctx)
	if err != nil {
		return nil, err
	}
	variants = slices.DeleteFunc(variants, func(v variant) bool { return v.name == boltdbName })
	var nodes []*launch.Node
	for _, v := range variants {
		n, err := b.single(v.program)
		if err != nil {
			return nil, err
		}
		if err := b.provide(ctx, n, groups); err != nil {
			return nil, fmt.Errorf("%s: %w", v.name, err)
		}
		nodes = append(nodes, n)
	}
	seconds := make([][]float64, len(nodes))
	for range b.rounds {
		for i, n := range nodes {
			took, err := startReady(ctx, n)
			if err := errors.Join(err, n.Kill()); err != nil {
				return nil, fmt.Errorf("%s: %w", variants[i].name, err)
			}
			seconds[i] = append(seconds[i], took.Seconds())
		}
	}
	last := len(variants) - 1
	fmt.Printf("\nstart with %d groups; ratios to %s\n", groups, variants[last].name)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "  system\tseconds\trange\tratio\trange")
	for i, v := range variants {
		fmt.Fprintf(table, "  %s\t%s\t%s\n", v.name, turns.Spread(2, seconds[i]), turns.Spread(2, turns.Ratios(seconds[i], seconds[last])))
	}
	return nodes[0], table.Flush()
}
