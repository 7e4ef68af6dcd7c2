package restores_test

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"tally/cluster"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
)

// Two of three members are lost, and the third becomes a new cluster with all acknowledged changes.
func TestRecoverTheSurvivor(t *testing.T) {
	for _, monotonic := range []bool{false, true} {
		o := clustertest.Options{MonotonicLogs: monotonic, Configure: withSnapshotsNow(5)}
		clustertest.Run(t, o, func(t *testing.T, c *clustertest.Cluster) {
			n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
			mustIncrease(t, n1, 1)
			c.WaitAgree()
			n3.Crash()
			for range 20 {
				mustIncrease(t, n1, 1) // n1 and n2 have them
			}
			old := n1.Read(group).Revision
			n2.Crash()
			if survivor := n1.Recover(); survivor.LastIndex < old || len(survivor.Ahead) > 0 {
				t.Errorf("got %+v", survivor)
			}
			n1.Start()
			c.WaitLeader(n1)
			if got := n1.Read(group); got.Counters[key] != 21 || got.Revision < 1<<40 {
				t.Errorf("got %v", got)
			}
			waitReady(t, c, n1)
			if status := n1.Status(); len(status.Members) != 1 || status.Members[0].PeerAddr != "n1:9101" {
				t.Errorf("the members are %+v", status.Members)
			}

			// Others join under the old IDs with empty disks, and can take over.
			for _, n := range []*clustertest.Node{n2, n3} {
				n.Wipe()
				joinThrough(n, "n1:9101")
				n.Start()
				waitVoter(t, c, n.ID)
			}
			c.WaitAgree()
			mustIncrease(t, n2, 1)
			n1.Crash()
			c.WaitLeader(n2, n3)
			mustIncrease(t, n3, 1)
			n1.Start()
			c.WaitAgree()
			if got := n1.Read(group).Counters[key]; got != 23 {
				t.Errorf("the counter is %d, want 23", got)
			}
		})
	}
}

// A position, a cursor or an ETag from the old cluster is too old in the new one.
func TestOldRevisionsAreTooOld(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n1 := c.Node("n1")
		mustIncrease(t, n1, 1)
		old := n1.Read(group).Header.Get("ETag")
		// A prefix watcher at the very last revision would have missed nothing.
		if reply := n1.Increase("other", "a", 1); !reply.OK() {
			t.Fatal(reply)
		}
		n1.Recover()
		n1.Start()
		c.WaitLeader(n1)
		set := n1.DoWith(map[string]string{"If-Match": old}, http.MethodPut, "/v1/groups/"+group+"/counters", `{"counters":{"a":1}}`)
		if set.Code != counter.RevisionMismatch {
			t.Errorf("the ETag %s: %v", old, set)
		}
		position := strings.Trim(old, `"`)
		if poll := n1.Do(http.MethodGet, "/v1/groups/"+group+"/watch?wait=0s&after="+position, ""); !strings.Contains(string(poll.Body), "reset") {
			t.Errorf("the position %s: %v", position, poll)
		}
		if poll := n1.Do(http.MethodGet, "/v1/watch?prefix=&wait=0s&cursor="+position, ""); poll.Code != counter.PositionTooOld {
			t.Errorf("the cursor %s: %v", position, poll)
		}
	})
}

// A deposed leader may have the longest log, and still lack acknowledged changes. The term of its
// last entry shows that.
func TestSurvivorsAreComparedByTheirLogs(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 5}, func(t *testing.T, c *clustertest.Cluster) {
		deposed := c.WaitLeader()
		c.WaitAgree()
		c.Isolate(deposed)
		var uncommitted sync.WaitGroup
		for range 50 {
			uncommitted.Go(func() { deposed.Increase(group, key, 1) })
		}
		uncommitted.Wait()
		current := c.WaitLeader(c.Others(deposed)...)
		mustIncrease(t, current, 1)
		for _, n := range c.Nodes() {
			n.Crash()
		}
		if worse, better := deposed.Recover(), current.Recover(); worse.LastTerm >= better.LastTerm {
			t.Errorf("the deposed leader has %+v, and its successor %+v", worse, better)
		}
	})
}

// A second recovery would report the first index of the new cluster as the last entry. The node
// would then seem to be ahead of survivors that have more changes.
func TestSurvivorIsRecoveredOnce(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		mustIncrease(t, n, 1)
		n.Recover()
		got, err := cluster.ReadSurvivor(openStopped(t, n), fsm.NewMachine(fsm.Config{}))
		if err == nil || !strings.Contains(err.Error(), "already recovered") {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

// An older snapshot can replace a damaged one only if the log has the entries between them. The log
// is empty after a snapshot from the leader.
func TestSurvivorWithADamagedSnapshot(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: withSnapshotsNow(1000)}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		increaseUntil(c, n, 1)
		_, _, older := n.Disk().Extent()
		increaseUntil(c, n, older+1)
		n.Crash()
		n.Disk().CorruptSnapshot()
		first, last, _ := n.Disk().Extent()
		store := openStopped(t, n)
		if got, err := cluster.ReadSurvivor(store, fsm.NewMachine(fsm.Config{})); err != nil || got.LastIndex != last {
			t.Errorf("with a log up to %d: %+v, %v", last, got, err)
		}
		if err := store.Log.DeleteRange(first, last); err != nil {
			t.Fatal(err)
		}
		if got, err := cluster.ReadSurvivor(store, fsm.NewMachine(fsm.Config{})); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("without a log: %+v, %v", got, err)
		}
	})
}

// A log that still begins with the first entry needs no snapshot.
func TestSurvivorWithoutAnIntactSnapshot(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		mustIncrease(t, n, 1)
		n.Crash()
		_, last, _ := n.Disk().Extent()
		store := openStopped(t, n)
		_, transport := raft.NewInmemTransport("")
		empty, err := store.Snapshots.Create(raft.SnapshotVersionMax, last, 2, raft.Configuration{}, 1, transport)
		if err != nil || empty.Close() != nil {
			t.Fatal("cannot write a snapshot", err)
		}
		machine := fsm.NewMachine(fsm.Config{})
		if got, err := cluster.ReadSurvivor(store, machine); err != nil || machine.Read(group, nil).Revision != last {
			t.Errorf("with a log up to %d: %+v, %v", last, got, err)
		}
		if err := store.Log.DeleteRange(1, 1); err != nil {
			t.Fatal(err)
		}
		if got, err := cluster.ReadSurvivor(store, fsm.NewMachine(fsm.Config{})); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("without the first entry: %+v, %v", got, err)
		}
	})
}

// No checksum covers the term of an entry that release 0.9.0 has stored. If it is damaged, the later
// entries must not be taken for those of a deposed leader.
func TestSurvivorWithADamagedTerm(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		for range 5 {
			mustIncrease(t, n, 1)
		}
		n.Crash()
		_, last, _ := n.Disk().Extent()
		store := openStopped(t, n)
		var entry raft.Log
		err := store.Log.GetLog(last-3, &entry)
		entry.Term ^= 1 << 8
		if err := errors.Join(err, store.Log.StoreLog(&entry)); err != nil {
			t.Fatal(err)
		}
		if got, err := cluster.ReadSurvivor(store, fsm.NewMachine(fsm.Config{})); err != nil || got.LastIndex != last {
			t.Errorf("with a log up to %d: %+v, %v", last, got, err)
		}
	})
}

// openStopped opens the disk of a stopped node until the test ends.
func openStopped(t *testing.T, n *clustertest.Node) *storage.Store {
	t.Helper()
	store, err := storage.Assemble(n.Disk().Open(), storage.Config{NodeID: n.ID, HighestLevel: uint8(fsm.HighestLevel), Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return store
}
