package storage_test

import (
	"errors"
	"io"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/internal/replication/storage"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
)

// TestLogFollowsTheSnapshot checks which entries of a log that ends at 100 remain after Raft
// has restored a snapshot.
func TestLogFollowsTheSnapshot(t *testing.T) {
	need.Slow(t)
	damaged := errors.New("damaged")
	tests := []struct {
		name     string
		first    uint64 // of the log
		deposed  uint64 // where entries of a deposed leader begin, 0 for nowhere
		snapshot uint64 // index of its last entry
		restore  error
		want     [2]uint64
	}{
		{"the log has the snapshot's end", 1, 0, 60, nil, [2]uint64{1, 100}},
		{"the log differs after the snapshot's end", 1, 61, 60, nil, [2]uint64{1, 100}},
		{"the log begins after the snapshot", 61, 0, 60, nil, [2]uint64{61, 100}},
		{"the log is too short", 1, 0, 101, nil, [2]uint64{}},
		{"the log has another history", 1, 50, 60, nil, [2]uint64{61, 100}},
		{"the log has another history and the same end", 1, 50, 100, nil, [2]uint64{}},
		{"the snapshot cannot be restored", 1, 0, 101, damaged, [2]uint64{1, 100}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			eachLogStore(t, func(t *testing.T, kind storage.LogStore) {
				store := mustOpenWith(t, t.TempDir(), kind)
				defer mustClose(t, store)
				log := entries(1, 100)
				for _, entry := range log {
					if tt.deposed > 0 && entry.Index >= tt.deposed {
						entry.Term = 2
					}
				}
				mustStore(t, store.Log, log[tt.first-1:])
				if err := snapshot(store.Snapshots, tt.snapshot, "state"); err != nil {
					t.Fatal(err)
				}
				if err := startRaft(t, store, tt.restore); (err == nil) != (tt.restore == nil) {
					t.Errorf("Raft starts with %v", err)
				}
				if got := bounds(t, store.Log); got != tt.want {
					t.Errorf("the log goes from %d to %d, want %d to %d", got[0], got[1], tt.want[0], tt.want[1])
				}
				if tt.restore == nil {
					mustDelete(t, store.Log, tt.want[0], tt.snapshot) // as Raft does, even if the log is empty
					next := max(tt.snapshot, tt.want[1]) + 1
					mustStore(t, store.Log, entries(next, next))
				}
			})
		})
	}
}

// startRaft starts Raft, which restores the newest snapshot, and stops it.
func startRaft(t *testing.T, store *storage.Store, restore error) error {
	t.Helper()
	config := raft.DefaultConfig()
	config.LocalID = "n1"
	config.Logger = hclog.NewNullLogger()
	_, transport := raft.NewInmemTransport("")
	node, err := raft.NewRaft(config, store.Machine(machine{restore}), store.Log, store.Stable, store.Snapshots, transport)
	if err != nil {
		return err
	}
	return node.Shutdown().Error()
}

// machine is a state machine without state. Restoring a snapshot returns restore.
type machine struct{ restore error }

func (machine) Apply(*raft.Log) any                  { return nil }
func (machine) ApplyBatch(entries []*raft.Log) []any { return make([]any, len(entries)) }
func (machine) Snapshot() (raft.FSMSnapshot, error)  { return nil, errors.New("no snapshots") }
func (m machine) Restore(io.ReadCloser) error        { return m.restore }

// Raft closes a snapshot again after Persist, and then records it as its newest one. If that waited
// for the disk, a newer snapshot of the leader could be installed meanwhile.
func TestSecondCloseOfASnapshotDoesNotUseTheDisk(t *testing.T) {
	disk := memdisk.New()
	store, err := storage.Assemble(disk.Open(), storage.Config{NodeID: "n1", Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, store)
	sink, err := store.Snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(sink.Close(), sink.Close())
	if calls := disk.Calls(storage.OpCloseSnapshot); err != nil || calls != 1 {
		t.Errorf("%d calls of the disk, %v; want 1", calls, err)
	}
}
