package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/proc"
	"tally/bench/internal/rig"
	"tally/client"
	"tally/counter"
	"tally/internal/launch"
)

const (
	filledBatches = 8 // batches in flight
	idleTime      = 5 * time.Second
)

// filledTurn has the results for one number of groups.
type filledTurn struct {
	groups         int
	join, snapshot time.Duration
	memory         []memory // of the nodes that started and joined
}

// filled measures nodes with many groups: how long they take to start, to join and to write a
// snapshot, and their memory.
func (b *bench) filled(ctx context.Context) error {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "groups\tjoin\tsnapshot\tmemory after start: idle\tpeak\tafter join: idle\tpeak")
	for _, groups := range b.groups {
		t, err := b.fillAndRestart(ctx, groups)
		if err != nil {
			return fmt.Errorf("%d groups: %w", groups, err)
		}
		fmt.Fprintf(table, "%d\t%.2f s\t%.2f s", t.groups, t.join.Seconds(), t.snapshot.Seconds())
		for _, m := range t.memory {
			fmt.Fprintf(table, "\t%d MB\t%d MB", m.idle>>20, m.peak>>20)
		}
		fmt.Fprintln(table)
	}
	fmt.Println()
	return table.Flush()
}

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

// fillAndRestart fills a node, kills it, starts it again, and lets a second node join.
func (b *bench) fillAndRestart(ctx context.Context, groups int) (t filledTurn, err error) {
	t.groups = groups
	first, err := b.restarts(ctx, groups)
	if err != nil {
		return t, err
	}
	// With these flags, the node writes a snapshot soon after its start.
	first.Command = append(first.Command, "--snapshot-threshold", "1", "--snapshot-interval", "2s")
	if _, err := startReady(ctx, first); err != nil {
		return t, err
	}
	if t.snapshot, err = snapshotTime(ctx, first); err != nil {
		return t, err
	}
	if err := t.addMemory(ctx, first); err != nil {
		return t, err
	}
	second, err := b.joiner(first)
	if err != nil {
		return t, err
	}
	if t.join, err = startReady(ctx, second); err != nil {
		return t, err
	}
	return t, errors.Join(t.addMemory(ctx, second), first.Kill(), second.Kill())
}

// joiner returns a node that is configured to join member's cluster.
func (b *bench) joiner(member *launch.Node) (*launch.Node, error) {
	n, err := b.single(b.program)
	if err != nil {
		return nil, err
	}
	n.ID = "n2"
	n.Command = []string{b.program, "--log-level", "warn", "--node-id", n.ID, "--data-dir", filepath.Join(filepath.Dir(n.DataDir), n.ID),
		"--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr, "--join", member.PeerAddr}
	return n, nil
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

// snapshotTime waits until a node has written a snapshot since its start, and returns how long that
// took.
func snapshotTime(ctx context.Context, n *launch.Node) (time.Duration, error) {
	const name = "tally_fsm_snapshot_persist_seconds"
	for {
		count, err := metric(ctx, n, name+"_count")
		if err != nil {
			return 0, err
		}
		if count > 0 {
			seconds, err := metric(ctx, n, name+"_sum")
			return time.Duration(seconds / count * float64(time.Second)), err
		}
		if err := rig.Sleep(ctx, startInterval); err != nil {
			return 0, err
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

// addMemory waits until the node has been idle for a while, and records its memory.
func (t *filledTurn) addMemory(ctx context.Context, n *launch.Node) error {
	if err := rig.Sleep(ctx, idleTime); err != nil {
		return err
	}
	m, err := memoryOf(n)
	t.memory = append(t.memory, m)
	return err
}

// memoryOf reads a node's memory usage from /proc. It works only on Linux.
func memoryOf(n *launch.Node) (m memory, err error) {
	m.idle, m.peak = proc.Memory(n.Process.PID)
	if m.peak == 0 {
		return m, fmt.Errorf("/proc does not have the memory of %s", n.ID)
	}
	return m, nil
}
