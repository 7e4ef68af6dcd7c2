//go:build volumes

package serve_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/launch/readyz"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// volumeTimeout limits one call, and one wait for a node. A call must outlast a freeze of all nodes.
const volumeTimeout = 2 * time.Minute

// volumeCluster is a cluster in which each node has a volume of its own.
type volumeCluster struct {
	t       *testing.T
	nodes   []*launch.Node
	volumes []*volume
	client  *client.Client
}

func startOnVolumes(t *testing.T, volumes []*volume, flags ...string) *volumeCluster {
	nodes, err := launch.Nodes(t.TempDir(), len(volumes), 0, need.Tally(t), "serve")
	if err != nil {
		t.Fatal(err)
	}
	c := &volumeCluster{t: t, nodes: nodes, volumes: volumes}
	var endpoints []string
	for i, n := range nodes {
		n.Command[slices.Index(n.Command, n.DataDir)] = filepath.Join(volumes[i].path, "data")
		n.Command = append(append(n.Command, "--redis-addr", n.RedisAddr), flags...)
		endpoints = append(endpoints, n.URL())
		c.must(n.Start())
		t.Cleanup(func() {
			if err := n.Kill(); err != nil || t.Failed() {
				log, _ := os.ReadFile(n.Log)
				t.Errorf("%s: %v\n%s", n.ID, err, log)
			}
		})
	}
	c.client, err = client.New(endpoints, client.WithTimeout(volumeTimeout))
	c.must(err)
	t.Cleanup(func() { _ = c.client.Close() })
	c.awaitReady()
	return c
}

func (c *volumeCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *volumeCluster) awaitReady() {
	c.t.Helper()
	for _, n := range c.nodes {
		c.must(readyz.Wait(c.t.Context(), http.DefaultClient, n.URL(), readyz.Writes, volumeTimeout))
	}
}

// awaitFailedCheck waits until a node reports that it cannot write, with a text.
func (c *volumeCluster) awaitFailedCheck(n *launch.Node, text string) {
	c.t.Helper()
	await.True(c.t, n.ID+" fails a check with "+text, func() bool {
		checks, err := readyz.Ask(c.t.Context(), http.DefaultClient, n.URL(), readyz.Writes)
		return err != nil && strings.Contains(checks, text)
	})
}

// leader returns the leader's index in c.nodes.
func (c *volumeCluster) leader() (index int) {
	c.t.Helper()
	await.True(c.t, "a leader", func() bool {
		cluster, err := c.client.Cluster(c.t.Context())
		if err != nil || cluster.Leader == nil {
			return false
		}
		index = slices.IndexFunc(c.nodes, func(n *launch.Node) bool { return n.ID == cluster.Leader.ID })
		return true
	})
	return index
}

func (c *volumeCluster) increase() error {
	_, err := c.client.Increase(context.Background(), "g", map[string]int64{"n": 1})
	return err
}

// wantCount reads the counter from every node.
func (c *volumeCluster) wantCount(want int64) {
	c.t.Helper()
	for _, n := range c.nodes {
		direct, err := client.New([]string{n.URL()}, client.WithoutDiscovery(), client.WithTimeout(volumeTimeout))
		c.must(err)
		reading, err := direct.Get(c.t.Context(), "g")
		c.must(errors.Join(err, direct.Close()))
		if !slices.Equal(reading.Counters, []counter.Counter{{Key: "n", Value: want}}) {
			c.t.Errorf("%s has %v, want %d", n.ID, reading.Counters, want)
		}
	}
}

// keepCounting increases and reads the counter until stop is called. Every call must succeed.
func (c *volumeCluster) keepCounting() (acknowledged *atomic.Int64, stop func()) {
	acknowledged = new(atomic.Int64)
	var stopped atomic.Bool
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for !stopped.Load() {
				if err := c.increase(); err != nil {
					c.t.Errorf("a write: %v", err)
					return
				}
				atLeast := acknowledged.Add(1)
				if reading, err := c.client.Get(context.Background(), "g"); err != nil || len(reading.Counters) != 1 || reading.Counters[0].Value < atLeast {
					c.t.Errorf("a read after %d writes: %v, %v", atLeast, reading.Counters, err)
					return
				}
			}
		})
	}
	return acknowledged, func() { stopped.Store(true); callers.Wait() }
}

func forEachFileSystem(t *testing.T, test func(t *testing.T, kind string)) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) { test(t, kind) })
	}
}

// Backup tools freeze a volume to take a consistent snapshot of it.
func TestVolumeFreezesLoseNoCall(t *testing.T) {
	forEachFileSystem(t, func(t *testing.T, kind string) {
		// No node may exit, however slow the machine is.
		c := startOnVolumes(t, []*volume{newVolume(t, kind), newVolume(t, kind), newVolume(t, kind)}, "--storage-timeout=10m")
		acknowledged, stop := c.keepCounting()
		defer stop()
		awaitProgress := func(when string) {
			goal := acknowledged.Load() + 100
			await.True(t, "100 more writes "+when, func() bool { return acknowledged.Load() >= goal })
		}
		awaitProgress("at the start")

		for offset, role := range []string{"the leader", "a follower"} {
			i := (c.leader() + offset) % len(c.nodes)
			whileFrozen(c.volumes[i:i+1], func() {
				c.awaitFailedCheck(c.nodes[i], "disk")
				awaitProgress("while " + role + " is frozen")
			})
			c.awaitReady()
		}
		whileFrozen(c.volumes, func() {
			// The freeze lasts until this write times out, which is longer than a node needs to detect a hang.
			ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
			defer cancel()
			if _, err := c.client.Increase(ctx, "other", map[string]int64{"n": 1}); err == nil {
				t.Error("a write was acknowledged while all volumes were frozen")
			}
		})
		awaitProgress("after all nodes were frozen")

		stop()
		c.awaitReady()
		c.wantCount(acknowledged.Load())
	})
}

func refuses(addr string) bool {
	conn, err := net.DialTimeout("tcp", addr, time.Second)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

func TestVolumeThatStaysFrozenLeavesNoSilentPort(t *testing.T) {
	forEachFileSystem(t, func(t *testing.T, kind string) {
		c := startOnVolumes(t, []*volume{newVolume(t, kind)}, "--storage-timeout=5s")
		n := c.nodes[0]
		c.must(c.increase())
		redis, err := net.Dial("tcp", n.RedisAddr)
		c.must(err)
		defer redis.Close()
		c.must(redis.SetDeadline(time.Now().Add(volumeTimeout)))

		whileFrozen(c.volumes, func() {
			_, err := io.WriteString(redis, "*4\r\n$7\r\nHINCRBY\r\n$5\r\nother\r\n$1\r\nn\r\n$1\r\n1\r\n")
			c.must(err)
			if _, err := io.Copy(io.Discard, redis); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatal("the connection stays open after the storage timeout")
			}
			await.True(t, "refusals on all ports", func() bool { return refuses(n.HTTPAddr) && refuses(n.RedisAddr) && refuses(n.PeerAddr) })
		})
		if exit, err := n.Process.Wait(volumeTimeout); err != nil || exit.Code != 70 {
			t.Fatalf("the node has ended with %v: %v", exit, err)
		}

		whileFrozen(c.volumes, func() {
			c.must(n.Start())
			c.awaitFailedCheck(n, "loading its data")
			if _, err := readyz.Ask(t.Context(), http.DefaultClient, n.URL(), "/livez"); err != nil || !refuses(n.RedisAddr) {
				t.Errorf("while the node starts, /livez gives %v, and the Redis port refuses: %t", err, refuses(n.RedisAddr))
			}
		})
		c.wantCount(1)
	})
}

func TestVolumeThatIsFullAllowsARestart(t *testing.T) {
	for name, test := range map[string]struct {
		mkfs []string
		fill func(*volume) (free func())
	}{
		"ext4 without space":  {[]string{"ext4"}, (*volume).takeAllSpace},
		"xfs without space":   {[]string{"xfs"}, (*volume).takeAllSpace},
		"ext4 without inodes": {[]string{"ext4", "-N", "256"}, (*volume).takeAllInodes},
		"xfs without inodes":  {[]string{"xfs", "-i", "maxpct=1"}, (*volume).takeAllInodes},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t, test.mkfs[0], test.mkfs[1:]...)
			c := startOnVolumes(t, []*volume{v})
			n := c.nodes[0]
			c.must(c.increase())

			free := test.fill(v)
			c.awaitFailedCheck(n, "[-]disk")
			c.must(errors.Join(n.Kill(), n.Start()))
			c.wantCount(1)
			c.awaitFailedCheck(n, "[-]disk")
			report, _ := exec.Command(n.Command[0], "check", "--endpoints", n.HTTPAddr).CombinedOutput()
			if text := string(report); !strings.Contains(text, "CRITICAL") || strings.Contains(name, "inodes") && !strings.Contains(text, "no inodes") {
				t.Errorf("tally check reports: %s", text)
			}

			free()
			c.awaitReady()
			c.must(c.increase())
			c.wantCount(2)
		})
	}
}
