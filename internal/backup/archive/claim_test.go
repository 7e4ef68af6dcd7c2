package archive_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/backup/archive"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// A copy of an idle cluster looks like a restart. It has a shorter retention here.
func TestCopyLeavesThePastOfTheOriginal(t *testing.T) {
	need.Slow(t)
	for _, original := range []string{"runs", "is stopped", "is cut off from the bucket"} {
		t.Run("the original "+original, func(t *testing.T) {
			store := newMemory()
			link := &faultyLink{Store: store, faults: newMemory()}
			clustertest.Run(t, options(1, link), func(t *testing.T, c *clustertest.Cluster) {
				n := c.WaitLeader()
				settle(c)
				past := like(t, n)
				first := settle(c)
				copied := clustertest.New(t, clustertest.Options{Nodes: 1, Stopped: true, Configure: options(1, store, shortKeep).Configure})
				twin := copied.Node("n1")
				twin.CopyOf(n)
				if original == "is stopped" {
					n.Crash()
				} else if original != "runs" {
					link.faults.inject(away)
				}
				twin.Start()
				settle(copied)
				link.faults.inject(nil)
				if original == "is stopped" {
					n.Start()
				}
				for range 25 {
					like(t, c.WaitLeader())
					twin.Increase("post", "likes", 100)
					time.Sleep(interval)
				}
				ours, theirs := settle(c), settle(copied)
				if loss := n.Status().Archive.Loss; ours == theirs || (ours == first) != (original == "runs") || (ours == first) != (loss == "") {
					t.Fatalf("after %s, the original writes %s and reports %q; the copy writes %s", first, ours, loss, theirs)
				}
				for name, n := range map[string]*clustertest.Node{ours: n, theirs: twin} {
					check(t, store.only(name+"/"))
					wantNewest(t, store.only(name+"/"), n)
				}
				if got := likesOf(restore(t, store.only(first+"/"), archive.Until{Revision: past})); got != 1 {
					t.Errorf("the past has %d likes, want 1", got)
				}
			})
		})
	}
}

func TestIdleLeaderPollsOncePerInterval(t *testing.T) {
	for every, polls := range map[time.Duration]int{archive.DefaultInterval: 24, time.Minute: 4, time.Hour: 2} {
		synctest.Test(t, func(t *testing.T) {
			store := newMemory()
			startLone(t, store, 0, func(c *archive.Config) { c.Interval = every })
			time.Sleep(time.Second)
			store.count()
			time.Sleep(4 * time.Minute)
			if got := store.count()["get"]; got != 2*polls {
				t.Errorf("interval %v: got %d requests, want %d", every, got, 2*polls)
			}
		})
	}
}

func TestCopyWaitsForAnOriginalThatPollsRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		original := startLone(t, store, 0, func(c *archive.Config) { c.Interval = time.Hour })
		twin := startLone(t, store, 0)
		twin.apply(1)
		time.Sleep(3 * time.Minute)
		ours, theirs := original.writer.Status(), twin.writer.Status()
		if ours.Loss != "" || theirs.Series != ours.Series+"-2" {
			t.Errorf("the original has %+v, and the copy %+v", ours, theirs)
		}
	})
}

func TestStopRightAfterARestartUploadsTheRest(t *testing.T) {
	store := newMemory()
	usually := func(c *server.Config) { c.BackupInterval = archive.DefaultInterval }
	clustertest.Run(t, options(1, store, usually), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		settle(c)
		n.Restart()
		like(t, c.WaitLeader())
		must(t, n.Close())
		if got := likesOf(restore(t, store, archive.Until{})); got != 1 {
			t.Errorf("got %d likes, want 1", got)
		}
	})
}

// Version 0.12.0 writes the file "owner" instead of claims.
func TestSeriesWithoutClaimsIsContinued(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store), func(t *testing.T, c *clustertest.Cluster) {
		n, series := c.WaitLeader(), settle(c)
		must(t, n.Close(), store.Put(t.Context(), series+"/owner", strings.NewReader("ANEARLIERRUN")))
		store.damage(store.names("claim-")[0], remove)
		n.Start()
		like(t, c.WaitLeader())
		if settle(c) != series || len(store.names("base-")) != 1 || n.Status().Archive.Loss != "" {
			t.Errorf("got %v and %+v", store.names(""), n.Status().Archive)
		}
		wantNewest(t, store, n)
	})
}

// A copy has uploaded an object, because the answer to its claim came too late.
func TestSeriesWithAnotherHistoryIsAbandoned(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store, shortKeep), func(t *testing.T, c *clustertest.Cluster) {
		series := settle(c)
		must(t, store.Put(t.Context(), series+"/log-0000000000000002-0000000000000002-20000101T000000.000Z-00000000000000aa.zst", strings.NewReader("x")))
		awaitLoss(c, "beginning a new series")
		wantNewest(t, store.only(settle(c)+"/"), c.WaitLeader())
	})
}

// faultyLink is one cluster's way to a shared Store. Without reads, a leader writes nothing.
type faultyLink struct {
	archive.Store
	faults *memory
}

func (l *faultyLink) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := l.faults.call(ctx, "get", name, func() {}); err != nil {
		return nil, err
	}
	return l.Store.Get(ctx, name)
}
