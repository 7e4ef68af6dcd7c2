package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tally/client"
	"tally/internal/launch"
	"tally/internal/testkit/need"
	"tally/server"
)

// writer increases a counter by one, again and again.
type writer struct {
	key              string
	begun, completed atomic.Int64
}

func (w *writer) run(ctx context.Context, calls *client.Client) {
	for ctx.Err() == nil {
		w.begun.Add(1)
		if _, err := calls.Increase(ctx, "load", map[string]int64{w.key: 1}); err != nil {
			return // the outcome of the last change is unknown
		}
		w.completed.Add(1)
	}
}

// TestLostMajorityUnderLoad kills two of three processes for good while clients count. A backup that
// was taken meanwhile and the recovered survivor must have every change that was acknowledged by then,
// and none twice.
func TestLostMajorityUnderLoad(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	nodes := startNodes(ctx, t, 3)
	calls := dialNodes(t, nodes...)
	load, stop := context.WithCancel(ctx)
	defer stop()
	var running sync.WaitGroup
	writers := make([]*writer, 8)
	for i := range writers {
		writers[i] = &writer{key: fmt.Sprint("w", i)}
		running.Go(func() { writers[i].run(load, calls) })
	}
	// more waits until each writer has completed two changes, of which the second began after the call.
	more := func() {
		for _, w := range writers {
			for target := w.completed.Load() + 2; w.completed.Load() < target; time.Sleep(time.Millisecond) {
				if ctx.Err() != nil {
					t.Fatal("the writers make no progress")
				}
			}
		}
	}
	more()

	least := make([]int64, len(writers))
	for i, w := range writers {
		least[i] = w.completed.Load()
	}
	var backup bytes.Buffer
	if err := calls.Backup(ctx, &backup); err != nil {
		t.Fatal(err)
	}
	most := make([]int64, len(writers))
	for i, w := range writers {
		most[i] = w.begun.Load()
	}

	kill(t, nodes[2])
	more() // so n1 has every change that was acknowledged before
	kill(t, nodes[1])
	stop()
	running.Wait()
	if _, err := nodes[0].Process.End(syscall.SIGTERM, 20*time.Second); err != nil {
		t.Fatal(err)
	}

	// After Ctrl-C, running members would seem to be down.
	interrupted, interrupt := context.WithCancel(ctx)
	interrupt()
	if _, err := server.Recover(interrupted, nodes[0].DataDir, server.Purpose{Replace: true}, false); !errors.Is(err, context.Canceled) {
		t.Fatalf("an interrupted recovery: %v", err)
	}
	if _, err := server.Recover(ctx, nodes[0].DataDir, server.Purpose{Replace: true}, false); err != nil {
		t.Fatal(err)
	}
	check := func(what string, n *launch.Node, least, most func(i int) int64) {
		t.Helper()
		if err := errors.Join(n.Start(), n.AwaitReady(ctx)); err != nil {
			t.Fatal(err)
		}
		reading, err := dialNodes(t, n).Get(ctx, "load")
		if err != nil || len(reading.Counters) != len(writers) {
			t.Fatalf("%s: %+v %v", what, reading, err)
		}
		for i, c := range reading.Counters { // sorted, as the writers are
			if c.Value < least(i) || c.Value > most(i) {
				t.Errorf("%s: %s is %d, want %d to %d", what, c.Key, c.Value, least(i), most(i))
			}
		}
		kill(t, n)
	}
	nodes[0].Command = alone(nodes[0])
	check("recovered", nodes[0], func(i int) int64 { return writers[i].completed.Load() }, func(i int) int64 { return writers[i].begun.Load() })

	restored := nodes[1]
	restored.DataDir = filepath.Join(t.TempDir(), "restored")
	restored.Command = alone(restored)
	if _, err := server.Restore(&backup, restored.DataDir, restored.ID, server.Default().LogStore, server.Purpose{Copy: true}); err != nil {
		t.Fatal(err)
	}
	check("restored", restored, func(i int) int64 { return least[i] }, func(i int) int64 { return most[i] })
}

// alone returns the command that starts a node without initial members.
func alone(n *launch.Node) []string {
	return []string{os.Args[0], "serve", "--node-id", n.ID, "--data-dir", n.DataDir, "--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr}
}

func startNodes(ctx context.Context, t *testing.T, count int) []*launch.Node {
	t.Helper()
	need.Slow(t)
	nodes, err := launch.Nodes(t.TempDir(), count, 0, os.Args[0], "serve")
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		t.Cleanup(func() { kill(t, n) })
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		if err := n.AwaitReady(ctx); err != nil {
			t.Fatal(err)
		}
	}
	return nodes
}

func kill(t *testing.T, n *launch.Node) {
	t.Helper()
	if err := n.Kill(); err != nil {
		t.Error(err)
	}
}

func dialNodes(t *testing.T, nodes ...*launch.Node) *client.Client {
	t.Helper()
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL())
	}
	calls, err := client.New(urls)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = calls.Close() })
	return calls
}
