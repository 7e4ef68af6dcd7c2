package disks_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/metrictest"
	"tally/internal/testkit/need"
	"tally/server"
)

// scrubbed is enough time for a small node to check its data and to repair it.
const scrubbed = 70 * time.Second

// disks runs nodes on files, and has the metrics of their newest processes.
type disks struct {
	dir     string
	metrics map[string]*prometheus.Registry
}

// runOnDisks runs a test with each log store. Nodes take a snapshot only after 20 entries, and keep
// their whole logs.
func runOnDisks(t *testing.T, nodes int, test func(*testing.T, *clustertest.Cluster, disks)) {
	for _, kind := range storage.LogStores() {
		t.Run(string(kind), func(t *testing.T) {
			d := disks{t.TempDir(), map[string]*prometheus.Registry{}}
			configure := func(config *server.Config) {
				onFiles(d.dir, kind)(config)
				withSnapshotsNow(1000)(config)
				config.Metrics = prometheus.NewRegistry()
				d.metrics[config.NodeID] = config.Metrics
			}
			clustertest.Run(t, clustertest.Options{Nodes: nodes, Configure: configure}, func(t *testing.T, c *clustertest.Cluster) { test(t, c, d) })
		})
	}
}

func (d disks) path(n *clustertest.Node, names ...string) string {
	return filepath.Join(d.dir, n.ID, filepath.Join(names...))
}

// wantFound checks how often the process of n has found corruption, and that all of it is repaired.
func (d disks) wantFound(t *testing.T, n *clustertest.Node, log, snapshot float64) {
	t.Helper()
	value := func(name string, labels ...string) float64 {
		return metrictest.Value(t, d.metrics[n.ID], name, labels...)
	}
	const total = "tally_storage_corruptions_total"
	got := [3]float64{value(total, "log"), value(total, "snapshot"), value("tally_storage_corrupt")}
	if want := [3]float64{log, snapshot, 0}; got != want {
		t.Errorf("%s: found in the log, found in snapshots, and not repaired: %v, want %v", n.ID, got, want)
	}
}

// snapshotFiles returns a file of each snapshot of n, oldest first.
func (d disks) snapshotFiles(t *testing.T, n *clustertest.Node, name string) []string {
	t.Helper()
	paths, err := filepath.Glob(d.path(n, "snapshots", "*", name))
	if err != nil || len(paths) == 0 {
		t.Fatalf("snapshots %v, %v", paths, err)
	}
	created := func(path string) string { return path[strings.LastIndex(path, "-"):] }
	slices.SortFunc(paths, func(a, b string) int { return strings.Compare(created(a), created(b)) })
	return paths
}

// flipInSnapshots flips the first bit of a file in each snapshot of n.
func (d disks) flipInSnapshots(t *testing.T, n *clustertest.Node, name string) {
	t.Helper()
	for _, path := range d.snapshotFiles(t, n, name) {
		changeFile(t, path, func(data []byte) { data[0] ^= 1 })
	}
}

func changeFile(t *testing.T, path string, change func([]byte)) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	change(data)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.Write(data); errors.Join(err, file.Close()) != nil {
		t.Fatal("cannot change", path, err)
	}
}

// increaseWith increases the usual counter count times. Before that, it makes an entry with a text
// that no other entry has.
func increaseWith(t *testing.T, n *clustertest.Node, text string, count int) {
	t.Helper()
	if reply := n.Increase(text, key, 1); !reply.OK() {
		t.Fatal(reply)
	}
	for range count {
		mustIncrease(t, n, 1)
	}
	time.Sleep(200 * time.Millisecond) // a snapshot may be due
}

func stopAll(t *testing.T, nodes ...*clustertest.Node) {
	t.Helper()
	for _, n := range nodes {
		if err := n.Close(); err != nil {
			t.Fatalf("%s: %v", n.ID, err)
		}
	}
}

func wantCounted(t *testing.T, n *clustertest.Node, want int64) {
	t.Helper()
	if reply := n.Read(group); reply.Counters[key] != want {
		t.Errorf("%s reads %v, want %d", n.ID, reply, want)
	}
}

// Each node has a flipped bit in another entry that its snapshot covers.
func TestCoveredCorruptionOnAllNodes(t *testing.T) {
	need.Slow(t)
	runOnDisks(t, 3, func(t *testing.T, c *clustertest.Cluster, d disks) {
		leader := c.WaitLeader()
		nodes := append(c.Others(leader), leader)
		for _, n := range nodes {
			increaseWith(t, leader, "marker-"+n.ID, 0)
		}
		increaseWith(t, leader, "covered", 20)
		increaseWith(t, leader, "uncovered", 5)
		c.WaitAgree()
		for start := range 2 {
			stopAll(t, nodes...)
			for _, n := range nodes {
				if start == 0 {
					damageText(t, d.path(n), "marker-"+n.ID)
				}
				n.Start()
				d.wantFound(t, n, float64(1-start), 0)
			}
			c.WaitAgree()
			wantCounted(t, c.WaitLeader(), 25)
		}
	})
}

// A snapshot that is corrupt itself covers nothing, even if its CRC-64 is right. The node must keep
// the entries before the corrupt one.
func TestOnlyAnIntactSnapshotCovers(t *testing.T) {
	need.Slow(t)
	for name, corrupt := range map[string]func(*testing.T, disks, *clustertest.Node){
		"on disk": func(t *testing.T, d disks, n *clustertest.Node) { d.flipInSnapshots(t, n, "state.bin") },
		"as received": func(t *testing.T, d disks, n *clustertest.Node) {
			for _, path := range d.snapshotFiles(t, n, "state.bin") {
				if err := os.Truncate(path, 0); err != nil {
					t.Fatal(err)
				}
			}
			damageMetadata(t, d.dir, n, `"CRC":"[^"]*"`, `"CRC":"AAAAAAAAAAA="`) // that of no bytes
		},
	} {
		t.Run(name, func(t *testing.T) {
			runOnDisks(t, 1, func(t *testing.T, c *clustertest.Cluster, d disks) {
				n := c.WaitLeader()
				increaseWith(t, n, "first", 3)
				increaseWith(t, n, "marker", 20)
				stopAll(t, n)
				damageText(t, d.path(n), "marker")
				corrupt(t, d, n)
				if err := n.TryStart(); err == nil {
					t.Fatal("the node has started")
				}
				d.recoverByForce(t, n, 3, true)
			})
		})
	}
}

// A running node finds corruption that nothing reads, and repairs it. It then starts again.
func TestRunningNodeRepairsItself(t *testing.T) {
	need.Slow(t)
	inLog := func(text string) func(*testing.T, disks, *clustertest.Node) {
		return func(t *testing.T, d disks, n *clustertest.Node) { damageText(t, d.path(n), text) }
	}
	inSnapshots := func(name string) func(*testing.T, disks, *clustertest.Node) {
		return func(t *testing.T, d disks, n *clustertest.Node) { d.flipInSnapshots(t, n, name) }
	}
	for name, tt := range map[string]struct {
		corrupt       func(*testing.T, disks, *clustertest.Node)
		log, snapshot float64
	}{
		"nothing":            {func(*testing.T, disks, *clustertest.Node) {}, 0, 0},
		"a covered entry":    {inLog("early"), 1, 0},
		"an uncovered entry": {inLog("later"), 1, 0},
		"the last entry":     {inLog("final"), 1, 0},
		"a snapshot":         {inSnapshots("state.bin"), 0, 1},
		"its metadata":       {inSnapshots("meta.json"), 0, 1},
		"its members":        {inSnapshots("meta.crc"), 0, 1},
		"log and snapshot": {func(t *testing.T, d disks, n *clustertest.Node) {
			inLog("early")(t, d, n)
			inSnapshots("state.bin")(t, d, n)
		}, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			runOnDisks(t, 1, func(t *testing.T, c *clustertest.Cluster, d disks) {
				n := c.WaitLeader()
				increaseWith(t, n, "early", 20)
				increaseWith(t, n, "later", 5)
				increaseWith(t, n, "final", 0)
				tt.corrupt(t, d, n)
				time.Sleep(2 * scrubbed) // the second scrub must find nothing
				d.wantFound(t, n, tt.log, tt.snapshot)
				mustIncrease(t, n, 1)
				stopAll(t, n)
				n.Start()
				wantCounted(t, c.WaitLeader(), 26)
				d.wantFound(t, n, 0, 0)
			})
		})
	}
}

// Somebody frees space while the node runs, and restarts it soon after.
func TestDeletedSnapshotsAreReplaced(t *testing.T) {
	runOnDisks(t, 1, func(t *testing.T, c *clustertest.Cluster, d disks) {
		n := c.WaitLeader()
		increaseWith(t, n, "early", 20)
		for range 2 { // the second time, the node has just restored the snapshot
			if err := os.RemoveAll(d.path(n, "snapshots")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
			d.wantFound(t, n, 0, 1)
			d.snapshotFiles(t, n, "state.bin")
			stopAll(t, n)
			n.Start()
			wantCounted(t, c.WaitLeader(), 20)
		}
	})
}

func TestDeletedFilesRaiseAnAlert(t *testing.T) {
	runOnDisks(t, 1, func(t *testing.T, c *clustertest.Cluster, d disks) {
		n := c.WaitLeader()
		for _, pattern := range []string{"node.json", "stable.bolt", "log.*"} {
			paths, _ := filepath.Glob(d.path(n, pattern))
			corruptAfter := func(from, to string) float64 {
				if err := os.Rename(from, to); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Second)
				return metrictest.Value(t, d.metrics[n.ID], "tally_storage_corrupt")
			}
			away := filepath.Join(d.dir, "away")
			if gone, back := corruptAfter(paths[0], away), corruptAfter(away, paths[0]); gone != 1 || back != 0 {
				t.Errorf("tally_storage_corrupt is %v without %s, and %v with it", gone, pattern, back)
			}
		}
	})
}

// All nodes lose the same entry and their snapshots while they run. Only their memory has the state.
func TestClusterRepairsItself(t *testing.T) {
	need.Slow(t)
	runOnDisks(t, 3, func(t *testing.T, c *clustertest.Cluster, d disks) {
		leader := c.WaitLeader()
		nodes := append(c.Others(leader), leader)
		increaseWith(t, leader, "early", 20)
		increaseWith(t, leader, "final", 0)
		c.WaitAgree()
		for _, n := range nodes {
			damageText(t, d.path(n), "final")
			d.flipInSnapshots(t, n, "state.bin")
		}
		time.Sleep(scrubbed)
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		stopAll(t, nodes...)
		for _, n := range nodes {
			n.Start()
		}
		c.WaitAgree()
		wantCounted(t, c.WaitLeader(), 21)
	})
}

// recoverByForce checks that a recovery needs force, and that it keeps as many increases as it has
// announced.
func (d disks) recoverByForce(t *testing.T, n *clustertest.Node, want int64, dropsEntries bool) {
	t.Helper()
	announced, err := server.Recover(t.Context(), d.path(n), server.Purpose{Replace: true}, false)
	if !errors.Is(err, server.ErrCorrupt) {
		t.Fatalf("without force: %v", err)
	}
	if from := fmt.Sprintf("entries %d to ", announced.Survivor.LastIndex+1); strings.HasPrefix(announced.Survivor.Dropped, from) != dropsEntries {
		t.Errorf("after entry %d, it would drop %q", announced.Survivor.LastIndex, announced.Survivor.Dropped)
	}
	done, err := server.Recover(t.Context(), d.path(n), server.Purpose{Replace: true}, true)
	if err != nil || done.Survivor.LastIndex != announced.Survivor.LastIndex {
		t.Fatalf("with force: %+v, %v; announced: %+v", done, err, announced)
	}
	n.Start()
	time.Sleep(5 * time.Second)
	wantCounted(t, n, want)
}

func TestRecoveryKeepsWhatPrecedesCorruption(t *testing.T) {
	remove := func(t *testing.T, paths ...string) {
		for _, path := range paths {
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, tt := range map[string]struct {
		corrupt      func(*testing.T, disks, *clustertest.Node)
		kept         int64 // of 25 increases; the snapshot has 20
		dropsEntries bool
	}{
		"an entry": {func(t *testing.T, d disks, n *clustertest.Node) { damageText(t, d.path(n), "later") }, 23, true},
		"the last entry": {func(t *testing.T, d disks, n *clustertest.Node) {
			damageText(t, d.path(n), "final")
		}, 25, true},
		"a covered entry too": {func(t *testing.T, d disks, n *clustertest.Node) {
			damageText(t, d.path(n), "early")
			damageText(t, d.path(n), "later")
		}, 23, true},
		"the votes": {func(t *testing.T, d disks, n *clustertest.Node) {
			changeFile(t, d.path(n, "stable.bolt"), func(data []byte) { clear(data) })
		}, 25, false},
		"the whole log": {func(t *testing.T, d disks, n *clustertest.Node) {
			remove(t, d.path(n, "log.wal"), d.path(n, "log.bolt"))
		}, 20, false},
		"the name of the incarnation": {func(t *testing.T, d disks, n *clustertest.Node) {
			damageText(t, d.path(n), "Incarnation")
		}, 25, false},
		"a covered entry and the metadata": {func(t *testing.T, d disks, n *clustertest.Node) {
			damageText(t, d.path(n), "early")
			d.flipInSnapshots(t, n, "meta.json")
		}, 25, false},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "an entry" {
				need.Slow(t)
			}
			runOnDisks(t, 1, func(t *testing.T, c *clustertest.Cluster, d disks) {
				n := fillAndStop(t, c)
				tt.corrupt(t, d, n)
				d.recoverByForce(t, n, tt.kept, tt.dropsEntries)
			})
		})
	}
}

// fillAndStop makes 25 increases on the only node, of which its snapshot has 20.
func fillAndStop(t *testing.T, c *clustertest.Cluster) *clustertest.Node {
	n := c.WaitLeader()
	increaseWith(t, n, "early", 0)
	increaseWith(t, n, "covered", 20)
	increaseWith(t, n, "uncovered", 3)
	increaseWith(t, n, "later", 2)
	increaseWith(t, n, "final", 0)
	stopAll(t, n)
	return n
}

func TestRecoveryWithATruncatedStableStore(t *testing.T) {
	for _, size := range need.ByTier([]int64{4115}, []int64{0, 19, 4115, 8200}) {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			runOnDisks(t, 1, func(t *testing.T, c *clustertest.Cluster, d disks) {
				n := fillAndStop(t, c)
				if err := os.Truncate(d.path(n, "stable.bolt"), size); err != nil {
					t.Fatal(err)
				}
				d.recoverByForce(t, n, 25, false)
			})
		})
	}
}

// The structure of the log is gone: the list of segments, or the last page of log.bolt.
func TestRecoveryWithoutTheStructureOfTheLog(t *testing.T) {
	runOnDisks(t, 1, func(t *testing.T, c *clustertest.Cluster, d disks) {
		n := c.WaitLeader()
		increaseWith(t, n, "covered", 20)
		increaseWith(t, n, "uncovered", 3)
		for i := range 15 { // several pages, but no snapshot
			increaseWith(t, n, fmt.Sprint(strings.Repeat("x", 120), i), 0)
		}
		stopAll(t, n)
		if err := os.Remove(d.path(n, "log.wal", "wal-meta.db")); err != nil {
			changeFile(t, d.path(n, "log.bolt"), func(data []byte) {
				for page := range slices.Chunk(data, os.Getpagesize()) {
					if bytes.Contains(page, []byte("x14")) {
						clear(page)
					}
				}
			})
		}
		r, err := server.Recover(t.Context(), d.path(n), server.Purpose{Replace: true}, true)
		if err != nil || len(r.Corruption) == 0 {
			t.Fatalf("%+v, %v", r, err)
		}
		n.Start()
		wantCounted(t, c.WaitLeader(), 23)
	})
}

// Entries of another data directory must not be applied to this one's snapshot, even by force.
func TestRecoveryRefusesAnotherLog(t *testing.T) {
	runOnDisks(t, 1, func(t *testing.T, c *clustertest.Cluster, d disks) {
		n := fillAndStop(t, c)
		changeFile(t, d.path(n, "node.json"), func(data []byte) {
			const name = `"incarnation": "`
			copy(data[bytes.Index(data, []byte(name))+len(name):], strings.Repeat("0123456789abcdef", 2))
		})
		if _, err := server.Recover(t.Context(), d.path(n), server.Purpose{Replace: true}, true); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("got %v", err)
		}
	})
}
