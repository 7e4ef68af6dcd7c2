package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"text/tabwriter"

	"tally/internal/launch"
)

// idForm is a form of the IDs of users and groups.
type idForm struct {
	name string
	id   func(number int) string
}

func (f idForm) String() string { return f.name }

func idForms() []idForm { return []idForm{{"short", shortID}, {"uuid", uuid}} }

// server is a node of Tally or Redis whose memory is measured.
type server struct {
	node *launch.Node
	// start starts the node and waits until it has loaded its data. settle waits until it has saved
	// what it has received.
	start, settle func(context.Context) error
	// counted returns the bytes that the node itself reports.
	counted func(context.Context) (float64, error)
}

// stage adds the entries of a board to a node.
type stage struct {
	name string
	add  func(context.Context, *launch.Node) error
}

// entries measures the memory of a contribution, of a group, and of its entry in a ranking. It
// measures a member of a sorted set in the same way.
func (b *bench) entries(ctx context.Context) error {
	forms, err := choose(idForms(), b.works)
	if err != nil {
		return err
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintf(table, "bytes for each of %d\tIDs\tas the node counts\tresident\tresident after a restart\n", b.size)
	for _, form := range forms {
		entries := board{b.size, form.id}
		measure := func(newServer func(context.Context, board) (server, error), stages ...stage) error {
			s, err := newServer(ctx, entries)
			if err != nil {
				return err
			}
			for _, one := range stages {
				grown, err := s.grow(ctx, one)
				if err != nil {
					return fmt.Errorf("%s: %w", one.name, err)
				}
				size := float64(b.size)
				_, _ = fmt.Fprintf(table, "%s\t%s\t%.0f\t%.0f\t%.0f\n", one.name, form, grown.counted/size, grown.resident/size, grown.restarted/size)
			}
			return s.node.Kill()
		}
		err := errors.Join(
			measure(b.tallyServer, stage{"contribution", entries.contribute}),
			measure(b.tallyServer, stage{"group with one counter", entries.setGroups}, stage{"its entry in a ranking", entries.rankGroups}))
		if err == nil && b.hasRedis() {
			err = measure(b.redisServer, stage{"member of a sorted set", entries.addMembers})
		}
		if err != nil {
			return err
		}
	}
	return table.Flush()
}

func (b *bench) tallyServer(ctx context.Context, entries board) (server, error) {
	n, err := b.single(b.program, "--snapshot-interval", "1s")
	if err != nil {
		return server{}, err
	}
	s := server{
		node: n,
		start: func(ctx context.Context) error {
			if _, err := startReady(ctx, n); err != nil {
				return err
			}
			return entries.awaitRankings(ctx, n)
		},
		settle:  func(ctx context.Context) error { return awaitShortLog(ctx, n) },
		counted: func(ctx context.Context) (float64, error) { return metric(ctx, n, "tally_fsm_bytes") },
	}
	return s, s.start(ctx)
}

func (b *bench) redisServer(ctx context.Context, _ board) (server, error) {
	redis, err := b.redis(ctx)
	if err != nil {
		return server{}, err
	}
	n := redis.Nodes[0]
	return server{
		node: n, start: redis.restart,
		settle:  func(context.Context) error { return nil }, // it syncs each change, and loads them all
		counted: func(ctx context.Context) (float64, error) { return usedMemory(ctx, n) },
	}, nil
}

// growth is the memory that a stage has added, in bytes. Resident memory includes garbage and
// buffers, which a restart drops.
type growth struct{ counted, resident, restarted float64 }

// grow runs a stage on a node that has just started, and restarts the node.
func (s server) grow(ctx context.Context, one stage) (g growth, err error) {
	countedBefore, residentBefore, err := s.usage(ctx)
	if err != nil {
		return g, err
	}
	if err := one.add(ctx, s.node); err != nil {
		return g, err
	}
	if err := s.settle(ctx); err != nil {
		return g, err
	}
	counted, resident, err := s.usage(ctx)
	if err := errors.Join(err, s.node.Kill()); err != nil {
		return g, err
	}
	if err := s.start(ctx); err != nil {
		return g, err
	}
	_, restarted, err := s.usage(ctx)
	return growth{counted - countedBefore, resident - residentBefore, restarted - residentBefore}, err
}

func (s server) usage(ctx context.Context) (counted, resident float64, err error) {
	if counted, err = s.counted(ctx); err != nil {
		return 0, 0, err
	}
	m, err := memoryOf(s.node)
	return counted, float64(m.idle), err
}
