package disks_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/fsm"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// onFiles makes nodes keep their data in directories below dir.
func onFiles(dir string, kind storage.LogStore) func(*server.Config) {
	return func(c *server.Config) {
		c.OpenStorage = func(config storage.Config) (*storage.Store, error) {
			config.Dir, config.LogStore = filepath.Join(dir, config.NodeID), kind
			return storage.Open(config)
		}
	}
}

// damageText flips a bit in each copy of a text in the log of a stopped node.
func damageText(t *testing.T, dir, text string) {
	t.Helper()
	damaged := 0
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !strings.Contains(path, "log.") || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		for at := bytes.Index(data, []byte(text)); at >= 0; at = bytes.Index(data, []byte(text)) {
			data[at] ^= 1
			if _, err := file.WriteAt(data[at:at+1], int64(at)); err != nil {
				return errors.Join(err, file.Close())
			}
			damaged++
		}
		return file.Close()
	})
	if err != nil || damaged == 0 {
		t.Fatalf("%d copies of %q were damaged: %v", damaged, text, err)
	}
}

// An acknowledged change is the newest entry of a node, and is damaged while all nodes are down. The
// node must not take that for an unfinished write. If only one other node has the entry, and starts
// last, the change would be lost; see docs/decisions/0011-log-store.md.
func TestDamagedNewestEntry(t *testing.T) {
	const newest = "newest" // a group that only this entry names
	for _, tt := range []struct {
		name   string
		kind   storage.LogStore
		killed bool // or stopped cleanly
		onAll  bool // or only on the damaged node and one more
	}{
		{"boltdb, killed, on two nodes", storage.LogStoreBolt, true, false},
		{"wal, stopped, on two nodes", storage.LogStoreWAL, false, false},
		{"wal, killed, on all nodes", storage.LogStoreWAL, true, true},
		{"wal, killed, on two nodes", storage.LogStoreWAL, true, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if !tt.killed || tt.onAll {
				need.Slow(t)
			}
			dir := t.TempDir()
			clustertest.Run(t, clustertest.Options{Configure: onFiles(dir, tt.kind)}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				damaged, other := c.Others(leader)[0], c.Others(leader)[1]
				c.WaitAgree()
				// Nodes save their records at whole seconds of virtual time, and not during this change.
				time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(noticed + time.Second/2)))
				if !tt.onAll {
					c.Isolate(other)
				}
				if reply := leader.Increase(newest, key, 1); !reply.OK() {
					t.Fatal(reply)
				}
				if tt.onAll {
					c.WaitAgree()
				} else {
					c.WaitAgree(leader, damaged)
				}
				killed := filepath.Join(t.TempDir(), "killed")
				if err := os.CopyFS(killed, os.DirFS(dir)); err != nil {
					t.Fatal(err)
				}
				for _, n := range []*clustertest.Node{damaged, other, leader} {
					if err := n.Close(); err != nil {
						t.Fatalf("%s: %v", n.ID, err)
					}
				}
				if tt.killed { // a clean stop writes more than a kill, so use the earlier copy
					if err := errors.Join(os.RemoveAll(dir), os.Rename(killed, dir)); err != nil {
						t.Fatal(err)
					}
				}
				damageText(t, filepath.Join(dir, damaged.ID), newest)
				c.Heal()

				other.Start()
				if err := damaged.TryStart(); err == nil {
					c.WaitLeader(other, damaged)
				} else if !errors.Is(errors.Join(err, damaged.Failure()), storage.ErrDamaged) {
					t.Errorf("%s did not start because of %v", damaged.ID, err)
				}
				if damaged.Running() {
					t.Error("the damaged node has started")
				}
				leader.Start()
				c.WaitLeader()
				for _, n := range []*clustertest.Node{leader, other} {
					if got := n.Read(newest).Counters[key]; got != 1 {
						t.Errorf("%s: the counter is %d, want 1", n.ID, got)
					}
				}
			})
		})
	}
}

// The leader's snapshots are deleted, for example to free disk space. The only other voter that
// runs needs one, so nothing is committed until the leader takes another.
func TestLeaderReplacesItsDeletedSnapshot(t *testing.T) {
	dir := t.TempDir()
	clustertest.Run(t, clustertest.Options{Configure: smallLogOnFiles(dir)}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away, other := c.Others(leader)[0], c.Others(leader)[1]
		isolateUntilSnapshot(t, c, leader, away)
		if err := other.Close(); err != nil {
			t.Fatal(err)
		}
		deleteSnapshots(t, dir, leader)
		time.Sleep(5 * time.Second)
		c.Heal()
		c.WaitAgree()
		mustIncrease(t, away, 1)
	})
}

// damageNewestEntry changes the newest entry in the boltdb log of a stopped node. The entry's checksum
// does not show that, as with an entry that release 0.9.0 has stored.
func damageNewestEntry(t *testing.T, dir string, damage func(*raft.Log)) {
	t.Helper()
	store, err := storage.Open(storage.Config{Dir: dir, NodeID: filepath.Base(dir), HighestLevel: uint8(fsm.HighestLevel), Fatal: func(error) {}})
	if err != nil {
		t.Fatal(err)
	}
	var entry raft.Log
	last, err := store.Log.LastIndex()
	err = errors.Join(err, store.Log.GetLog(last, &entry))
	damage(&entry)
	if err := errors.Join(err, store.Log.StoreLog(&entry), store.Close()); err != nil {
		t.Fatal(err)
	}
}

// One bit turns a command into a no-op. Even without a checksum, the node must not skip the command.
func TestDamagedTypeOfAnEntry(t *testing.T) {
	dir := t.TempDir()
	clustertest.Run(t, clustertest.Options{Configure: onFiles(dir, storage.LogStoreBolt)}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		n := c.Others(leader)[0]
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		damageNewestEntry(t, filepath.Join(dir, n.ID), func(entry *raft.Log) { entry.Type ^= 1 })
		mustIncrease(t, leader, 1)
		if err := n.TryStart(); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("the start returned %v, and after 2 increases the node reads %v", err, n.Read(group))
		}
	})
}

// A node whose newest entry seems to have a later term would win an election, although it lacks
// acknowledged changes. Even without a checksum, it must not start.
func TestDamagedTermOfTheNewestEntry(t *testing.T) {
	dir := t.TempDir()
	clustertest.Run(t, clustertest.Options{Configure: onFiles(dir, storage.LogStoreBolt)}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		n, other := c.Others(leader)[0], c.Others(leader)[1]
		c.WaitAgree()
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		mustIncrease(t, leader, 1)
		if err := errors.Join(other.Close(), leader.Close()); err != nil {
			t.Fatal(err)
		}
		damageNewestEntry(t, filepath.Join(dir, n.ID), func(entry *raft.Log) { entry.Term ^= 1 << 8 })
		if err := n.TryStart(); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("the start returned %v", err)
		}
		other.Start()
		time.Sleep(5 * time.Second) // if n runs, it wins an election meanwhile
		leader.Start()
		c.WaitAgree()
		if reply := other.Read(group); reply.Counters[key] != 1 {
			t.Errorf("%s reads %v, want 1", other.ID, reply)
		}
	})
}

// No checksum covers the index in the meta.json of a snapshot. If it is too high, the node must not
// skip the entries up to that index.
func TestDamagedIndexOfASnapshot(t *testing.T) {
	dir := t.TempDir()
	configure := func(config *server.Config) {
		onFiles(dir, "")(config)
		withSnapshotsNow(1000)(config)
	}
	clustertest.Run(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		n := c.Others(leader)[0]
		for range 25 {
			mustIncrease(t, leader, 1)
			time.Sleep(200 * time.Millisecond)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		damageMetadata(t, dir, n, `"Index":\d+`, `"Index":28`) // it is about 20
		n.Start()
		c.WaitLeader()
		if reply := n.Read(group); reply.Counters[key] != 25 {
			t.Errorf("%s reads %v, want 25", n.ID, reply)
		}
	})
}

// No checksum covers the size in the meta.json of a snapshot. If the leader announced too few bytes,
// the follower would store a truncated snapshot, and could neither catch up nor start again.
func TestDamagedSizeOfASnapshot(t *testing.T) {
	dir := t.TempDir()
	clustertest.Run(t, clustertest.Options{Configure: smallLogOnFiles(dir)}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away := c.Others(leader)[0]
		isolateUntilSnapshot(t, c, leader, away)
		damageMetadata(t, dir, leader, `"Size":\d+`, `"Size":100`)
		c.Heal()
		c.WaitAgree()
	})
}

// damageMetadata replaces a pattern in the meta.json of each snapshot of a node.
func damageMetadata(t *testing.T, dir string, n *clustertest.Node, pattern, replacement string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, n.ID, "snapshots", "*", "meta.json"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("snapshots %v, %v", paths, err)
	}
	for _, path := range paths {
		meta, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, regexp.MustCompile(pattern).ReplaceAll(meta, []byte(replacement)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// A node loses its snapshots after a restart, while it waits for a majority. Raft takes no snapshot
// before the next commit, which needs a follower that needs a snapshot.
func TestRestartedLeaderReplacesItsSnapshot(t *testing.T) {
	dir := t.TempDir()
	clustertest.Run(t, clustertest.Options{Configure: smallLogOnFiles(dir)}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away, other := c.Others(leader)[0], c.Others(leader)[1]
		isolateUntilSnapshot(t, c, leader, away)
		mustIncrease(t, leader, 1)
		if err := errors.Join(other.Close(), leader.Close()); err != nil {
			t.Fatal(err)
		}
		leader.Start()
		deleteSnapshots(t, dir, leader)
		c.Heal()
		c.WaitAgree()
		if reply := away.Read(group); reply.Counters[key] != 21 {
			t.Errorf("%s reads %v, want 21", away.ID, reply)
		}
	})
}

// A node knows the latest configuration only from the snapshot that it received. It must still be
// able to change the members after that snapshot is deleted.
func TestMembersChangeAfterSnapshotsWereDeleted(t *testing.T) {
	need.Slow(t)
	dir := t.TempDir()
	clustertest.Run(t, clustertest.Options{Nodes: 5, Configure: smallLogOnFiles(dir)}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		others := c.Others(leader)
		away := others[0]
		c.WaitAgree()
		c.Isolate(away)
		c.Reset(leader, away) // or the pipeline would deliver the entries after the partition
		if reply := leader.RemoveMember(others[1].ID); !reply.OK() {
			t.Fatal(reply)
		}
		for range 20 {
			mustIncrease(t, leader, 1)
		}
		time.Sleep(time.Second) // the leader takes a snapshot and truncates its log
		c.Heal()
		c.WaitAgree(leader, away)
		if reply := leader.TransferLeadership(away.ID); !reply.OK() {
			t.Fatal(reply)
		}
		deleteSnapshots(t, dir, away)
		if reply := away.RemoveMember(others[2].ID); !reply.OK() {
			t.Error(reply)
		}
	})
}

func deleteSnapshots(t *testing.T, dir string, n *clustertest.Node) {
	t.Helper()
	snapshots := filepath.Join(dir, n.ID, "snapshots")
	if err := errors.Join(os.RemoveAll(snapshots), os.Mkdir(snapshots, 0o700)); err != nil {
		t.Fatal(err)
	}
}

func smallLogOnFiles(dir string) func(*server.Config) {
	return func(config *server.Config) {
		onFiles(dir, "")(config)
		withSmallLog(config)
	}
}

// isolateUntilSnapshot isolates a follower and makes 20 increases, so that it needs a snapshot.
func isolateUntilSnapshot(t *testing.T, c *clustertest.Cluster, leader, follower *clustertest.Node) {
	t.Helper()
	c.WaitAgree()
	c.Isolate(follower)
	c.Reset(leader, follower) // or the pipeline would deliver the entries after the partition
	for range 20 {
		mustIncrease(t, leader, 1)
	}
	time.Sleep(time.Second) // the leader takes a snapshot and truncates its log
}

// An operator undoes a restore by copying the old data directory over the new one. The snapshot of
// the restored cluster stays, and must not be used in place of the old data.
func TestSnapshotOfAnotherCluster(t *testing.T) {
	dir := t.TempDir()
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: onFiles(dir, "")}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		mustIncrease(t, n, 1)
		var backup bytes.Buffer
		if err := n.Machine().Backup(&backup); err != nil {
			t.Fatal(err)
		}
		mustIncrease(t, n, 1)
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		own, restored := filepath.Join(dir, n.ID), filepath.Join(dir, "restored")
		if _, err := server.Restore(&backup, restored, n.ID, "", server.Purpose{Copy: true}); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(filepath.Join(own, "snapshots"), os.DirFS(filepath.Join(restored, "snapshots"))); err != nil {
			t.Fatal(err)
		}
		if _, err := server.Recover(t.Context(), own, server.Purpose{Replace: true}, false); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("recovery: %v", err)
		}
		for range 2 {
			if err := n.TryStart(); !errors.Is(err, storage.ErrDamaged) {
				t.Fatalf("start: %v", err)
			}
		}
	})
}
