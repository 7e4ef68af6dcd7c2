package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/proc"
	"tally/bench/internal/rig"
	"tally/client"
	"tally/counter"
	"tally/internal/launch"
)

const filledBatches = 8 // batches in flight

// provide fills a node's data directory, reusing data kept from an earlier run if possible. It
// leaves the node stopped.
func (b *bench) provide(ctx context.Context, n *launch.Node, groups int) error {
	kept := filepath.Join(b.keep, fmt.Sprintf("%s-%d-%d", filepath.Base(n.Command[0]), groups, b.counters))
	if _, err := os.Stat(kept); b.keep != "" && err == nil {
		return os.CopyFS(n.DataDir, os.DirFS(kept))
	}
	if _, err := startReady(ctx, n); err != nil {
		return err
	}
	err := fill(ctx, n, groups, b.filledGroup)
	if err == nil {
		err = awaitShortLog(ctx, n)
	}
	if err := errors.Join(err, n.Kill()); err != nil || b.keep == "" {
		return err
	}
	return os.CopyFS(kept, os.DirFS(n.DataDir))
}

// startReady starts a node and returns how long it took to be ready for clients.
func startReady(ctx context.Context, n *launch.Node) (time.Duration, error) {
	begin := time.Now()
	if err := n.Start(); err != nil {
		return 0, err
	}
	err := n.AwaitReady(ctx)
	return time.Since(begin), err
}

// filledGroup returns the operation that sets the counters of a group.
func (b *bench) filledGroup(number int) counter.Operation {
	o := counter.Operation{Kind: counter.Set, Group: group(number), Counters: make([]counter.Counter, b.counters)}
	for k := range o.Counters {
		o.Counters[k] = counter.Counter{Key: fmt.Sprintf("counter%02d", k), Value: int64(number + k*499)}
	}
	return o
}

// fill sends count operations in batches of the maximum size. It stops at the first error.
func fill(ctx context.Context, n *launch.Node, count int, operation func(number int) counter.Operation) error {
	c, err := client.New([]string{n.URL()})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	batches, sending := errgroup.WithContext(ctx)
	batches.SetLimit(filledBatches)
	for first := 0; first < count && sending.Err() == nil; first += counter.BatchOperationsMax {
		operations := make([]counter.Operation, min(counter.BatchOperationsMax, count-first))
		for i := range operations {
			operations[i] = operation(first + i)
		}
		batches.Go(func() error {
			_, err := c.Batch(sending, operations)
			return err
		})
	}
	return cmp.Or(batches.Wait(), ctx.Err())
}

// awaitShortLog waits for the snapshot that a node takes when it is idle after many changes.
func awaitShortLog(ctx context.Context, n *launch.Node) error {
	for {
		bytes, logErr := metric(ctx, n, "tally_fsm_replay_bytes")
		snapshot, err := metric(ctx, n, "tally_storage_snapshot_bytes")
		// A shorter log triggers no snapshot; see cluster/internal/compaction/logsize.go.
		if err := errors.Join(logErr, err); err != nil || bytes < max(4<<20, snapshot/16) {
			return err
		}
		if err := rig.Sleep(ctx, startInterval); err != nil {
			return err
		}
	}
}

// metric reads a metric without labels.
func metric(ctx context.Context, n *launch.Node, name string) (value float64, err error) {
	text, err := rig.Get(ctx, n.URL()+"/metrics")
	if err != nil {
		return 0, err
	}
	return rig.Metric(text, name)
}

// memory holds the idle and peak resident memory of a process, in bytes.
type memory struct{ idle, peak int64 }

// memoryOf reads a node's memory usage from /proc. It works only on Linux.
func memoryOf(n *launch.Node) (m memory, err error) {
	m.idle, m.peak = proc.Memory(n.Process.PID)
	if m.peak == 0 {
		return m, fmt.Errorf("/proc does not have the memory of %s", n.ID)
	}
	return m, nil
}
