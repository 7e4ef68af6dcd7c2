package main

import (
	"context"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"tally/bench/internal/turns"
	"tally/bench/internal/wire"
	"tally/counter"
	"tally/internal/launch/load"
)

const tenants = 10_000

func (b *bench) quotasCommand() *cobra.Command {
	var size int
	command := b.command("quotas", "How much does --prefix-bytes-max lower the write rate, with 10,000 tenants?", func(ctx context.Context) error {
		return b.quotas(ctx, size)
	})
	command.Flags().IntVar(&size, "size", 3_000_000, "`number` of groups")
	return command
}

// quotas compares clusters without and with quotas. Their turns alternate.
func (b *bench) quotas(ctx context.Context, size int) error {
	if size < tenants {
		return fmt.Errorf("--size must be at least %d", tenants)
	}
	off, err := b.filledWithTenants(ctx, "without quotas", size)
	if err != nil {
		return err
	}
	on, err := b.filledWithTenants(ctx, "with quotas", size, "--prefix-bytes-max", fmt.Sprintf("tenant:*:=%d", 4096+300*size/tenants))
	if err != nil {
		return err
	}
	chosen, err := choose(works(), []string{"increase-64", "batch-64"})
	if err != nil {
		return err
	}
	for _, w := range chosen {
		var contenders []turns.Contender
		for _, s := range []*target{off, on} {
			contenders = append(contenders, turns.Contender{Name: s.Name, Turn: func(ctx context.Context) (load.Report, error) { return b.turn(ctx, w, s) }})
		}
		if err := b.compare(ctx, fmt.Sprintf("%s, with %d groups of %d tenants", w.name, size, tenants), contenders); err != nil {
			return err
		}
	}
	return nil
}

func tenantGroup(number int) string {
	return fmt.Sprintf("tenant:%d:post:%d", number%tenants, number/tenants)
}

// filledWithTenants starts a cluster with many groups, whose requests increase a counter of each tenant in turn.
func (b *bench) filledWithTenants(ctx context.Context, name string, size int, flags ...string) (*target, error) {
	s, err := b.tally(ctx, name, b.program, flags...)
	if err != nil {
		return nil, err
	}
	var batches [][]byte
	for first := 0; first < tenants; first += batchOperations {
		var operations []string
		for i := range batchOperations {
			operations = append(operations, fmt.Sprintf(`{"op":"increase","group":%q,"counters":{"likes":1}}`, tenantGroup(first+i)))
		}
		batches = append(batches, batchRequest(operations))
	}
	s.requests["batch"] = overHTTP(func(number int) []byte { return batches[number%len(batches)] })
	s.requests["increase"] = overHTTP(func(number int) []byte {
		return wire.HTTPRequest(http.MethodPost, "/v1/groups/"+tenantGroup(number%size)+"/counters/likes/increase", "")
	})
	err = fill(ctx, s.Nodes[0], size, func(i int) counter.Operation {
		return counter.Operation{Kind: counter.Set, Group: tenantGroup(i), Counters: []counter.Counter{{Key: "likes", Value: 1}}}
	})
	for _, n := range s.Nodes {
		if err == nil {
			err = awaitShortLog(ctx, n)
		}
	}
	return s, err
}
