package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/internal/launch"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
)

// supervise starts a node again whenever it has stopped, as systemd does, and writes its process ID to
// a file. It ends with ctx.
func supervise(ctx context.Context, n *launch.Node, pidFile string) error {
	for {
		if err := n.Start(); err != nil {
			return err
		}
		if err := os.WriteFile(pidFile, []byte(fmt.Sprint(n.Process.PID)), 0o600); err != nil {
			return errors.Join(err, n.Kill())
		}
		select {
		case <-n.Process.Exited():
			if exit, _ := n.Process.Exit(); exit.Code != 0 {
				return n.Ended()
			}
		case <-ctx.Done():
			return n.Kill()
		}
	}
}

// ssh stands for "ssh root@10.0.0.N systemctl restart tally" on this machine.
const ssh = `#!/bin/sh
[ "$2 $3 $4" = "systemctl restart tally" ] || exit 1
pid=$(cat "$PIDS/n${1##*.}.pid")
kill -TERM "$pid"
while kill -0 "$pid" 2>/dev/null; do sleep 0.02; done
`

// TestDocumentedRestart runs the loop in docs/operating/upgrading.md against real nodes. No request of
// the Go client may fail meanwhile.
func TestDocumentedRestart(t *testing.T) {
	need.Slow(t)
	loop := manual.Blocks(t, "../../docs/operating/upgrading.md", "Restart all nodes", "")[0]
	dir := t.TempDir()
	nodes, err := launch.Nodes(dir, 3, 0, os.Args[0], "serve")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL())
		running.Go(func() {
			if err := supervise(ctx, n, filepath.Join(dir, n.ID+".pid")); err != nil {
				t.Error(err)
			}
		})
	}
	run := func(script string) {
		t.Helper()
		c := exec.CommandContext(ctx, "sh", "-eux", "-c", script)
		c.Env = append(os.Environ(), "TALLY_ENDPOINTS="+strings.Join(urls, ","), "PIDS="+dir, "PATH="+dir+":"+os.Getenv("PATH"))
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(ssh), 0o700); err != nil {
		t.Fatal(err)
	}
	run("tally wait --writable")

	calls, err := client.New(urls, client.WithTimeout(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = calls.Close() }()
	pids := func() (all string) {
		for _, n := range nodes {
			pid, _ := os.ReadFile(filepath.Join(dir, n.ID+".pid"))
			all += string(pid) + " "
		}
		return all
	}
	before := pids()
	var over atomic.Bool
	var made atomic.Int64
	var load sync.WaitGroup
	for range 4 {
		load.Go(func() {
			for !over.Load() {
				if _, err := calls.Increase(ctx, "room", map[string]int64{"likes": 1}); err != nil {
					t.Errorf("a change failed: %v", err)
					return
				}
				made.Add(1)
				if _, err := calls.Get(ctx, "room", "likes"); err != nil {
					t.Errorf("a read failed: %v", err)
					return
				}
			}
		})
	}
	run(loop)
	over.Store(true)
	load.Wait()
	for i, pid := range strings.Fields(pids()) {
		if pid == strings.Fields(before)[i] {
			t.Errorf("%s was not restarted", nodes[i].ID)
		}
	}
	read, err := calls.Get(ctx, "room", "likes")
	if err != nil || made.Load() == 0 || read.Counters[0].Value != made.Load() {
		t.Errorf("after %d changes: %v, %v", made.Load(), read, err)
	}
}
