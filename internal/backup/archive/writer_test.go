package archive_test

import (
	"context"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/backup/archive"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// Most tests here are faults that users of Litestream, etcd-backup-restore, WAL-G and rqlite have met.

func TestLossOfAllNodesCostsOneInterval(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(3, store), func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		for range 55 {
			like(t, leader)
			time.Sleep(interval / 10)
		}
		for _, n := range c.Nodes() {
			n.Wipe()
		}
		if got := likesOf(restore(t, store, archive.Until{})); got < 55-11 || got > 55 {
			t.Errorf("%d of 55 likes are in the archive", got)
		}
	})
}

func TestCleanStopUploadsTheRest(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		store := newMemory()
		rarely := func(c *server.Config) { c.BackupInterval = time.Hour }
		clustertest.Run(t, options(nodes, store, rarely), func(t *testing.T, c *clustertest.Cluster) {
			for range 3 {
				like(t, c.WaitLeader())
			}
			closed := make(chan error)
			for _, n := range c.Nodes() {
				go func() { closed <- n.Close() }()
			}
			for range nodes {
				if err := <-closed; err != nil {
					t.Error(err)
				}
			}
			if got := likesOf(restore(t, store, archive.Until{})); got != 3 {
				t.Errorf("%d nodes: the archive has %d of 3 likes", nodes, got)
			}
		})
	}
}

func TestStoppedUploadsShowOnEveryNode(t *testing.T) {
	need.Slow(t)
	store := newMemory()
	clustertest.Run(t, options(3, store), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		store.inject(away)
		like(t, c.WaitLeader())
		time.Sleep(5 * time.Second)
		c.WaitLeader().TransferLeadership("") // a new leader does not hide the outage
		time.Sleep(5 * time.Second)
		for _, n := range c.Nodes() {
			lag, _ := strconv.ParseFloat(metricOf(n, "tally_archive_lag_seconds"), 64)
			if status := n.Status().Archive; lag < 8.5 || lag > 11 || status.LagSeconds < 8.5 || !strings.Contains(status.Error, errAway.Error()) {
				t.Errorf("%s: the metric is %v, and the status %+v", n.ID, lag, status)
			}
		}
		store.inject(nil)
		for _, n := range c.Nodes() {
			c.WaitFor("no lag", func() bool { return metricOf(n, "tally_archive_lag_seconds") == "0" })
		}
		if status := c.WaitLeader().Status().Archive; status.Error != "" {
			t.Errorf("got %+v", status)
		}
	})
}

func TestLeaderWithoutTheSettingShowsAsLag(t *testing.T) {
	clustertest.Run(t, options(3, newMemory()), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		n := c.Others(c.WaitLeader())[0]
		n.Configure(func(c *server.Config) { c.BackupTo = "" })
		n.Restart()
		c.WaitAgree()
		c.WaitLeader().TransferLeadership(n.ID)
		c.WaitFor("a lag", func() bool { return n.Status().Archive.LagSeconds > 3 })
	})
}

func TestFailedUploadIsNeverSkipped(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store), func(t *testing.T, c *clustertest.Cluster) {
		var calls atomic.Int64
		store.inject(func(_ context.Context, method, _ string) error {
			if method == "put" && calls.Add(1)%3 != 0 {
				return errAway
			}
			return nil
		})
		likeFor(t, c.WaitLeader(), 8*time.Second)
		settle(c)
		if report := check(t, store); len(report.Ranges) != 1 || report.Objects < 5 {
			t.Errorf("got %+v", report)
		}
		wantNewest(t, store, c.WaitLeader())
	})
}

func TestHangingBucketDelaysNoChange(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		settle(c)
		store.inject(hang)
		for range 20 {
			began := time.Now()
			like(t, n)
			if time.Since(began) > 10*time.Millisecond {
				t.Errorf("a change took %v", time.Since(began))
			}
			time.Sleep(interval / 2)
		}
		began := time.Now()
		if err := n.Close(); err != nil || time.Since(began) > 6*time.Second {
			t.Errorf("the stop took %v: %v", time.Since(began), err)
		}
		store.inject(nil)
		n.Start()
		settle(c)
		check(t, store)
		wantNewest(t, store, n)
	})
}

func TestLogIsCompactedWhileTheBucketIsAway(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(3, store, shortLog), func(t *testing.T, c *clustertest.Cluster) {
		before := like(t, c.WaitLeader())
		settle(c)
		time.Sleep(2 * time.Second) // the followers hear of the archive
		store.inject(away)
		c.WaitLeader().Crash() // with its backlog
		leader := c.WaitLeader()
		lost := like(t, leader)
		for range 30 {
			like(t, leader)
			time.Sleep(50 * time.Millisecond)
		}
		store.inject(nil)
		settle(c)
		if got := metricOf(leader, "tally_archive_gaps_total"); got != "1" || !strings.Contains(c.Log(), "the archive has a gap") {
			t.Errorf("%s gaps were counted", got)
		}
		if report := check(t, store, "there is a gap between"); len(report.Ranges) != 2 {
			t.Errorf("got %+v", report)
		}
		wantNewest(t, store, leader)
		wantRefusal(t, store, archive.Until{Revision: lost}, "does not have the state at that time or revision", "(revision "+strconv.FormatUint(before, 10)+")\n  from ")
		if got := likesOf(restore(t, store, archive.Until{Revision: before})); got != 1 {
			t.Errorf("%d likes before the gap, want 1", got)
		}

		// Without the new base, the newest state must not silently be the one before the gap.
		bases := store.names("base-")
		store.damage(bases[len(bases)-1], remove)
		wantRefusal(t, store, archive.Until{}, "has a gap before that", "With --until")
		check(t, store, "cannot be restored")
	})
}

func TestNewLeaderStillHasWhatTheArchiveLacks(t *testing.T) {
	store := newMemory()
	scaling := func(c *server.Config) { c.ScaleWithState = true }
	clustertest.Run(t, options(3, store, shortLog, scaling), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		time.Sleep(2 * time.Second) // the followers hear of the archive
		store.inject(away)
		c.WaitLeader().Crash()
		leader := c.WaitLeader()
		outgrowSnapshot(c, leader)
		store.inject(nil)
		settle(c)
		check(t, store)
	})
}

// outgrowSnapshot writes more than the 4 MiB that a snapshot of a small state keeps.
func outgrowSnapshot(c *clustertest.Cluster, leader *clustertest.Node) {
	name := strings.Repeat("x", 128)
	operation := `{"op":"increase","group":"` + name + `","counters":{"` + name + `":1}}`
	batch := `{"operations":[` + strings.Repeat(operation+",", 999) + operation + `]}`
	for range 24 {
		leader.Do("POST", "/v1/batch", batch)
	}
	c.WaitFor("a snapshot", func() bool { return strings.Contains(c.Log(), "taking a routine snapshot") })
	time.Sleep(2 * time.Second)
}

func TestRestartKeepsWhatTheArchiveLacks(t *testing.T) {
	need.Slow(t)
	store := newMemory()
	scaling := func(c *server.Config) { c.ScaleWithState = true }
	clustertest.Run(t, options(1, store, shortLog, scaling), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		store.inject(away)
		outgrowSnapshot(c, c.WaitLeader())
		c.WaitLeader().Restart()
		outgrowSnapshot(c, c.WaitLeader())
		store.inject(nil)
		settle(c)
		check(t, store)
	})
}

// After a restart the node cannot prove that the series is its own, so the gap lies between two.
func TestGapBeforeANewSeriesIsCounted(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store, shortLog), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		first := settle(c)
		store.inject(away)
		likeFor(t, n, 10*time.Second)
		n.Crash()
		store.inject(nil)
		n.Start()
		if second, gaps := settle(c), metricOf(n, "tally_archive_gaps_total"); second != first+"-2" || gaps != "1" {
			t.Errorf("the series %s follows %s, and %s gaps were counted", second, first, gaps)
		}
	})
}

func TestBacklogOutlivesTheLog(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store, shortLog), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		store.inject(away)
		likeFor(t, c.WaitLeader(), 15*time.Second)
		store.inject(nil)
		settle(c)
		check(t, store)
		wantNewest(t, store, c.WaitLeader())
	})
}

func TestOldAndNewLeaderOverlap(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(3, store), func(t *testing.T, c *clustertest.Cluster) {
		old := c.WaitLeader()
		settle(c)
		time.Sleep(2 * time.Second)
		var held atomic.Bool
		release := make(chan struct{})
		store.inject(func(_ context.Context, method, _ string) error {
			if method == "put" && !held.Swap(true) {
				<-release
			}
			return nil
		})
		first := like(t, old)
		c.WaitFor("an upload", held.Load)
		c.Isolate(old)
		leader := c.WaitLeader(c.Others(old)...)
		like(t, leader)
		time.Sleep(2 * interval)
		close(release)
		time.Sleep(interval)
		c.Heal()
		c.WaitAgree()
		settle(c)
		if got := store.names("log-" + strings.Repeat("0", 16-len(strconv.FormatUint(first, 10))) + strconv.FormatUint(first, 10)); len(got) != 2 {
			t.Errorf("these objects begin with entry %d: %v; want one of each leader", first, got)
		}
		check(t, store)
		wantNewest(t, store, leader)
	})
}

func TestBaseIsNamedByItsContent(t *testing.T) {
	store := newMemory()
	store.inject(func(context.Context, string, string) error {
		time.Sleep(700 * time.Millisecond) // changes continue meanwhile
		return nil
	})
	clustertest.Run(t, options(1, store, shortKeep), func(t *testing.T, c *clustertest.Cluster) {
		likeFor(t, c.WaitLeader(), 20*time.Second)
		series := store.only(settle(c) + "/")
		bases := series.names("base-")
		for _, name := range bases {
			alone := newMemory()
			alone.files[name] = series.files[name]
			if index, _ := strconv.ParseUint(name[5:21], 10, 64); restore(t, alone, archive.Until{}).AppliedIndex() != index {
				t.Errorf("%s has another revision", name)
			}
		}
		if len(bases) < 2 {
			t.Fatalf("got only %v", bases)
		}
		series.files[bases[1]] = series.files[bases[0]]
		check(t, series, "not the one in its name")
	})
}

// A check of a running cluster's archive must not find a gap that the next upload closes.
func TestBaseNeverOvertakesTheLog(t *testing.T) {
	store := newMemory()
	rarely := func(c *server.Config) { c.BackupInterval = 5 * time.Second }
	clustertest.Run(t, options(1, store, shortKeep, rarely), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		for range 12 {
			likeFor(t, c.WaitLeader(), time.Second)
			check(t, store.only(""))
		}
		if bases := store.names("base-"); len(bases) < 2 {
			t.Errorf("got only %v", bases)
		}
	})
}

func TestIdleClusterOnlyPolls(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		time.Sleep(2 * interval)
		store.count()
		time.Sleep(time.Minute)
		if got := store.count(); len(got) > 1 || got["get"] > 2*61 {
			t.Errorf("an idle minute took the requests %v", got)
		}
		likeFor(t, c.WaitLeader(), 10*interval)
		if got := store.count(); got["list"] > 0 || got["put"] > 11 || got["get"] > 4*11 {
			t.Errorf("ten busy intervals took the requests %v", got)
		}
	})
}

func TestPruningKeepsEveryStateOfTheRetention(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store, shortKeep), func(t *testing.T, c *clustertest.Cluster) {
		n, began := c.WaitLeader(), time.Now()
		// Whenever a deletion begins, the rest is whole. So an interrupted pruning does no harm.
		store.inject(func(ctx context.Context, method, _ string) error {
			if method == "delete" {
				reports, err := archive.Check(ctx, store.only(""), nil)
				if err != nil || len(reports[0].Problems) > 0 || time.Since(reports[0].Ranges[0].From.Time) < 16*time.Second {
					t.Errorf("during a deletion: %+v, %v", reports, err)
				}
			}
			return nil
		})
		likeFor(t, n, 24*time.Second)
		settle(c)
		if from := check(t, store).Ranges[0].From.Time; from.Sub(began) < 2*time.Second {
			t.Errorf("the archive still begins at %v", from)
		}
		store.inject(nil)

		// An idle cluster keeps its last base, however old that is.
		time.Sleep(30 * time.Second)
		if got := store.names(".zst"); len(got) != 1 {
			t.Errorf("got %v, want one base", got)
		}
		wantNewest(t, store, n)
	})
}

func TestPruningDoesNotTrustACorruptBase(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(1, store, shortKeep), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		likeFor(t, n, 3*time.Second)
		time.Sleep(6 * time.Second)
		bases := store.names("base-")
		store.damage(bases[len(bases)-1], flip)
		time.Sleep(20 * time.Second)
		wantNewest(t, store, n)
	})
}

func TestRestartContinuesTheSeries(t *testing.T) {
	store := newMemory()
	clustertest.Run(t, options(3, store), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		like(t, c.WaitLeader())
		for _, n := range c.Nodes() {
			n.Crash()
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
		settle(c)
		check(t, store)
		if len(store.names("base-")) != 1 {
			t.Errorf("got %v", store.names(""))
		}
		wantNewest(t, store, c.WaitLeader())
	})
}

func TestOtherHistoryGetsItsOwnSeries(t *testing.T) {
	for name, test := range map[string]struct {
		recovers bool
		offline  time.Duration // for which the cluster counts before it sees the archive
		configs  []func(*server.Config)
	}{
		"restored":                         {recovers: true},
		"rolled back":                      {},
		"rolled back, and ahead again":     {offline: 6 * time.Second},
		"rolled back, and its log is gone": {offline: 12 * time.Second, configs: []func(*server.Config){shortLog}},
	} {
		t.Run(name, func(t *testing.T) {
			store := newMemory()
			clustertest.Run(t, options(1, store, append(test.configs, shortKeep)...), func(t *testing.T, c *clustertest.Cluster) {
				n := c.WaitLeader()
				like(t, n)
				earlier := n.Disk().Copy()
				likeFor(t, n, 2*time.Second)
				first := settle(c)
				if test.recovers {
					n.Recover()
				} else {
					n.PutBack(earlier)
				}
				synctest.Wait()
				before := store.only(first + "/")
				store.inject(away)
				n.Start()
				likeFor(t, c.WaitLeader(), test.offline)
				store.inject(nil)
				likeFor(t, n, 20*time.Second) // beyond the retention
				second := settle(c)
				if after := store.only(first + "/"); second == first || !reflect.DeepEqual(after.files, before.files) {
					t.Errorf("%s had %v, and now has %v; the cluster writes %s", first, before.names(""), after.names(""), second)
				}
				wantNewest(t, store.only(second+"/"), n)
				wantRefusal(t, store, archive.Until{}, "has 2 series", "\n"+first+"\n  from ", "\n"+second+"\n  from ")
			})
		})
	}
}

// run is clustertest.Run. With peers, the three nodes have that setting.
func run(t *testing.T, o clustertest.Options, peers bool, scenario func(*testing.T, *clustertest.Cluster)) {
	o.Stopped = true
	clustertest.Run(t, o, func(t *testing.T, c *clustertest.Cluster) {
		for _, n := range c.Nodes() {
			if peers {
				n.Configure(func(c *server.Config) { c.InitialCluster, c.Peers = nil, []string{"n1:9101", "n2:9101", "n3:9101"} })
			}
			n.Start()
		}
		scenario(t, c)
	})
}

func TestEmptyNodesNeitherStartAnewNorRestoreUnasked(t *testing.T) {
	for name, nodes := range map[string]int{"one node": 1, "initial cluster": 3, "peers": 3} {
		t.Run(name, func(t *testing.T) {
			store := newMemory()
			run(t, options(nodes, store), name == "peers", func(t *testing.T, c *clustertest.Cluster) {
				like(t, c.WaitLeader())
				series := settle(c)
				for _, n := range c.Nodes() {
					n.Wipe()
				}
				wantWaiting := func(texts ...string) {
					time.Sleep(5 * time.Second)
					for _, n := range c.Nodes() {
						for _, text := range texts {
							if ok, detail := n.Ready("member"); ok || !strings.Contains(detail, text) || n.LeaderID() != "" {
								t.Errorf("%s says %q, want %q", n.ID, detail, text)
							}
						}
					}
				}
				store.inject(away)
				for _, n := range c.Nodes() {
					n.Start()
				}
				wantWaiting("cannot see whether", errAway.Error())
				store.inject(nil)
				wantWaiting(series, "the command in this node's log", "to start anew")

				anew := newMemory()
				for _, n := range c.Nodes() {
					n.Configure(options(0, anew).Configure)
					n.Restart()
				}
				settle(c)
				if likesOf(restore(t, anew, archive.Until{})) != 0 {
					t.Error("the new cluster is not empty")
				}
			})
		})
	}
}

func TestRestoreFromAnArchive(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	run(t, options(3, store), true, func(t *testing.T, c *clustertest.Cluster) {
		like(t, c.WaitLeader())
		old := settle(c)
		for _, n := range c.Nodes() {
			n.Wipe()
			n.Configure(func(c *server.Config) { c.RestoreFrom = dir })
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
		like(t, c.WaitLeader())
		if settle(c) == old {
			t.Error("the new cluster writes the old series")
		}

		// The setting never replaces data that a node has.
		var errs []error
		for _, n := range c.Nodes() {
			errs = append(errs, n.Close())
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
		if got := likesOf(c.WaitLeader().Machine()); got != 2 || errors.Join(errs...) != nil {
			t.Errorf("got %d likes, want 2; %v", got, errs)
		}
	})
}
