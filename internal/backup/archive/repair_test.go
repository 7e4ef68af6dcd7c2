package archive_test

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/backup/archive"
	"tally/internal/backup/objstore"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// These tests check one invariant: the revision in the status can be restored. Otherwise the cluster
// repairs the archive, and reports the loss.

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// awaitLoss waits until every node reports a loss with the text.
func awaitLoss(c *clustertest.Cluster, text string) {
	c.WaitFor("the loss "+text, func() bool { return strings.Contains(c.WaitLeader().Status().Archive.Loss, text) })
	time.Sleep(time.Second) // the followers hear of it; reading metrics again and again is slow
	for _, n := range c.Nodes() {
		c.WaitFor("the metric of "+n.ID, func() bool { return metricOf(n, "tally_archive_loss") == "1" })
	}
}

// The cluster is idle, so a new base has the revision of an object that it replaces.
func TestDamageIsRepairedWithinARound(t *testing.T) {
	for name, test := range map[string]struct {
		files  string // a part of their names
		change func([]byte) []byte
		loss   string
	}{
		"a corrupt base":       {"base-", flip, "states from revision 1 to 5 were lost"},
		"another version":      {"base-", func(data []byte) []byte { data[19]++; return data }, "unknown version"},
		"only a header":        {"base-", func(data []byte) []byte { return data[:20] }, "is corrupt"},
		"a deleted base":       {"base-", remove, "was deleted; states from revision 1 to 5 were lost"},
		"a corrupt log object": {"log-0000000000000004", flip, "states from revision 4 to 5 were lost"},
		"a deleted log object": {"log-0000000000000002", remove, "states from revision 2 to 5 were lost"},
		"no objects":           {".zst", remove, "4 objects were deleted"},
		"no series":            {"", remove, "did not find all earlier states"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const round = time.Minute
				store := newMemory()
				l := startLone(t, store, 0, func(c *archive.Config) { c.Keep = 7 * round })
				l.frozen.Store(true)    // no base is due by its age
				time.Sleep(time.Second) // no round begins during the damage
				for range 2 {
					l.apply(2)
					time.Sleep(round)
				}
				for range 2 { // the second time, only the new base is needed
					for _, name := range store.names(test.files) {
						store.damage(name, test.change)
					}
					time.Sleep(round + time.Second)
					if status := l.writer.Status(); status.Revision != 5 || !strings.Contains(status.Loss, test.loss) || status.Error != "" {
						t.Fatalf("got %+v, want the loss %q", status, test.loss)
					}
					restore(t, store, archive.Until{Revision: 5})
					test.files, test.change, test.loss = "base-0000000000000005", flip, "base-0000000000000005"
				}
			})
		})
	}
}

func TestNewLeaderReadsTheArchiveBack(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(3, store), func(t *testing.T, c *clustertest.Cluster) {
		like(t, c.WaitLeader())
		settle(c)
		time.Sleep(2 * time.Second)
		store.damage(store.names("base-")[0], flip)
		c.WaitLeader().TransferLeadership("")
		awaitLoss(c, "is corrupt")
		settle(c)
		wantNewest(t, store, c.WaitLeader())
	})
}

func TestLostPastIsReportedEvenIfTheNewestStateIsIntact(t *testing.T) {
	for loss, damage := range map[string]func(*memory){
		"files were deleted from the cluster's folder of the archive (series " + strings.Repeat("a", 32) + "); states from revision 1 to 2 were lost": func(store *memory) {
			for _, name := range store.names("") {
				store.damage(name, remove)
			}
		},
		"states from revision 2 to 2 were lost": func(store *memory) { store.damage(store.names("log-")[1], flip) },
	} {
		synctest.Test(t, func(t *testing.T) {
			store := newMemory()
			l := startLone(t, store, 0, func(c *archive.Config) { c.Keep = 7 * time.Minute })
			time.Sleep(90 * time.Second) // between two rounds, and the next change gets a base
			store.inject(func(_ context.Context, method, name string) error {
				if method == "put" && strings.Contains(name, "base-") {
					damage(store)
				}
				return nil
			})
			l.apply(2)
			time.Sleep(time.Minute)
			if status := l.writer.Status(); status.Revision != 3 || !strings.Contains(status.Loss, loss) {
				t.Errorf("got %+v, want %q", status, loss)
			}
		})
	}
}

func TestNodesThatShareNoArchiveSaySo(t *testing.T) {
	need.Slow(t)
	own := func(c *server.Config) { options(0, newMemory()).Configure(c) }
	clustertest.Run(t, options(3, nil, own), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		time.Sleep(2 * time.Second)
		c.WaitLeader().TransferLeadership("")
		awaitLoss(c, "the nodes do not share one archive")
	})
}

func TestRestartForgetsNeitherLagNorLoss(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		settle(c)
		must(t, n.Close())
		for _, name := range store.names("") {
			store.damage(name, remove)
		}
		n.Start()
		awaitLoss(c, "did not find all earlier states")
		store.inject(away)
		like(t, n)
		time.Sleep(10 * time.Second)
		n.Crash()
		n.Start()
		if status := c.WaitLeader().Status().Archive; status.LagSeconds < 9 || status.Loss == "" {
			t.Errorf("got %+v", status)
		}
		store.inject(nil)
		c.WaitFor("no lag", func() bool { return n.Status().Archive.LagSeconds == 0 })
	})
}

func TestUnmountedDirectoryIsNotCreatedAgain(t *testing.T) {
	mount := filepath.Join(t.TempDir(), "mount")
	dir := filepath.Join(mount, "archive")
	inDirectory := func(c *server.Config) { c.BackupTo, c.Between.Archive, c.DataDir = dir, nil, filepath.Dir(mount) }
	clustertest.Run(t, options(1, nil, inDirectory), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		settle(c)
		if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 || !strings.Contains(c.Log(), "on the file system of the data directory") {
			t.Errorf("the first start has created %v, %v, or has not said so", info, err)
		}
		must(t, os.Rename(mount, mount+".away"))
		for range 2 {
			likeFor(t, c.WaitLeader(), 4*time.Second)
			_, err := os.Stat(mount)
			if status := n.Status().Archive; !errors.Is(err, fs.ErrNotExist) || status.Revision != 0 || !strings.Contains(status.Error, "is missing; mount it") {
				t.Fatalf("got %v and %+v", err, status)
			}
			n.Restart()
		}
		must(t, os.Rename(mount+".away", mount))
		settle(c)
		check(t, open(t, dir, objstore.Access{}))
		wantNewest(t, open(t, dir, objstore.Access{}), n)
		if status := n.Status().Archive; status.Error+status.Loss != "" {
			t.Errorf("got %+v", status)
		}

		// Another location is a first start.
		n.Configure(func(c *server.Config) { c.BackupTo, c.BackupEndpoint = dir+"2", "http://127.0.0.1:1" })
		n.Restart()
		settle(c)
		if !strings.Contains(c.Log(), "--backup-endpoint has no effect") {
			t.Error("an endpoint without a bucket gets no warning")
		}
	})
}

// forgetful is a Store that loses the response to each upload.
type forgetful struct{ *memory }

func (s forgetful) Put(ctx context.Context, name string, content io.Reader) error {
	return errors.Join(s.memory.Put(ctx, name, content), errAway)
}

func TestLostResponsesOverwriteNothing(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, forgetful{store}), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		likeFor(t, c.WaitLeader(), 2*time.Second)
		settle(c)
		if puts, files := store.count()["put"], store.names(""); puts != len(files) {
			t.Errorf("%d uploads have made the files %v", puts, files)
		}
		wantNewest(t, store, c.WaitLeader())
	})
}

func TestRefusedPruningShowsUntilItWorks(t *testing.T) {
	store := newMemory()
	store.inject(func(_ context.Context, method, _ string) error {
		if method == "delete" {
			return fs.ErrPermission
		}
		return nil
	})
	clustertest.Run(t, options(1, store, shortKeep), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		likeFor(t, n, 24*time.Second)
		settle(c)
		if status := n.Status().Archive; !strings.Contains(status.MaintenanceError, "permission denied") || metricOf(n, "tally_archive_maintenance_failing") != "1" {
			t.Errorf("got %+v", status)
		}
		store.inject(nil)
		time.Sleep(5 * time.Second)
		if status := n.Status().Archive; status.MaintenanceError+status.Loss != "" {
			t.Errorf("got %+v", status)
		}
	})
}

func TestIdleArchiveStaysYoungOnlyWhileItsClusterRuns(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store, shortKeep), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		time.Sleep(30 * time.Second)
		if age, markers := time.Since(check(t, store).CompleteAt), store.names("idle-"); age > 3*time.Second || len(markers) > 10 {
			t.Errorf("the archive is %v old, and has %v", age, markers)
		}
		c.WaitLeader().Crash()
		time.Sleep(time.Hour)
		if age := time.Since(check(t, store).CompleteAt); age < time.Hour {
			t.Errorf("the archive is %v old", age)
		}
	})
}

// lagging is a Store that lists an object only after three seconds, and misses it at the first download.
type lagging struct {
	*memory
	asked sync.Map
}

func (s *lagging) List(ctx context.Context, folder string) ([]objstore.File, error) {
	files, err := s.memory.List(ctx, folder)
	return slices.DeleteFunc(files, func(f objstore.File) bool {
		return folder != "" && time.Since(f.Stored) < 3*time.Second
	}), err
}

func (s *lagging) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if _, asked := s.asked.LoadOrStore(name, true); !asked && strings.Contains(name, "log-") {
		return nil, fs.ErrNotExist
	}
	return s.memory.Get(ctx, name)
}

func TestLateListingIsNoLoss(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(3, &lagging{memory: store}, shortKeep), func(t *testing.T, c *clustertest.Cluster) {
		likeFor(t, c.WaitLeader(), 6*time.Second)
		c.WaitLeader().TransferLeadership("")
		likeFor(t, c.WaitLeader(), 6*time.Second)
		settle(c)
		if status := c.WaitLeader().Status().Archive; status.Loss != "" {
			t.Errorf("got %+v", status)
		}
		check(t, store.only(""))
	})
}

func TestNewLocationIsNoLoss(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, options(3, newMemory()), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		moved, leader := newMemory(), c.WaitLeader()
		for _, n := range append(c.Others(leader), leader) {
			time.Sleep(3 * time.Second) // the followers hear of the old location
			n.Configure(options(0, moved, func(c *server.Config) { c.BackupTo = "moved" }).Configure)
			n.Restart()
		}
		settle(c)
		if status := c.WaitLeader().Status().Archive; status.Loss != "" {
			t.Errorf("got %+v", status)
		}
		wantNewest(t, moved, c.WaitLeader())
	})
}

func TestFullArchiveIsPrunedWithAShorterRetention(t *testing.T) {
	store := newMemory()
	longer := func(c *server.Config) { c.BackupKeep = 35 * time.Second }
	clustertest.Run(t, options(3, store, longer), func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		likeFor(t, leader, 12*time.Second)
		oldest := store.names("base-")[0]
		store.inject(func(_ context.Context, method, _ string) error {
			if method == "put" && len(store.names(oldest)) > 0 {
				return errors.New("the bucket is full")
			}
			return nil
		})
		for _, n := range append(c.Others(leader), leader) {
			n.Configure(shortKeep)
			n.Restart()
			time.Sleep(3 * time.Second)
		}
		settle(c)
		wantNewest(t, store.only(""), c.WaitLeader())
	})
}
