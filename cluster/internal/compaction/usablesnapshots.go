package compaction

import (
	"slices"

	"github.com/hashicorp/raft"
)

// usableSnapshots is Raft's snapshot store. A leader sends the first snapshot that it lists.
type usableSnapshots struct {
	raft.SnapshotStore
	*Compactor
}

// Snapshots returns the snapshot store to pass to Raft.
func (c *Compactor) Snapshots() raft.SnapshotStore { return usableSnapshots{c.Storage.Snapshots, c} }

// List implements raft.SnapshotStore. Once Raft has started, it omits snapshots that are newer than
// the one that Raft uses. Raft could not restore them, so another node could not either. List also
// sets snapshotMissing if the snapshot in use is gone.
func (s usableSnapshots) List() ([]*raft.SnapshotMeta, error) {
	if !s.Raft.Started() {
		return s.SnapshotStore.List()
	}
	used, _ := s.Raft.SnapshotEnd()
	list, err := s.SnapshotStore.List()
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(meta *raft.SnapshotMeta) bool { return meta.Index > used })
	s.snapshotMissing.Store(used > 0 && (len(list) == 0 || list[0].Index < used))
	return list, nil
}

// rewriteRestored rewrites the most recently restored snapshot, unless the state has changed
// since. The library takes no snapshot until it has applied an entry.
func (c *Compactor) rewriteRestored() error {
	meta := c.Storage.Restored()
	snapshot, err := c.Raft.Machine.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()
	// Read the index after the state was captured, because Raft may apply entries at any time.
	if meta == nil || c.Raft.Machine.AppliedIndex() > meta.Index {
		return nil
	}
	_, transport := raft.NewInmemTransport("") // only encodes the addresses
	sink, err := c.Storage.Snapshots.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, transport)
	if err != nil {
		return err
	}
	return snapshot.Persist(sink)
}
