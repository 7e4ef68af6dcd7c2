package cluster

import (
	"slices"

	"github.com/hashicorp/raft"
)

// usableSnapshots is Raft's snapshot store. A leader sends the first snapshot that it lists.
type usableSnapshots struct {
	raft.SnapshotStore
	raft *raftNode
}

// List implements raft.SnapshotStore. Once Raft has started, it omits snapshots that are newer than
// the one that Raft uses. Raft could not restore them, so another node could not either. List also
// sets snapshotMissing if the snapshot in use is gone.
func (s usableSnapshots) List() ([]*raft.SnapshotMeta, error) {
	select {
	case <-s.raft.opened:
	default:
		return s.SnapshotStore.List()
	}
	used, _ := s.raft.snapshotEnd()
	list, err := s.SnapshotStore.List()
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(meta *raft.SnapshotMeta) bool { return meta.Index > used })
	s.raft.snapshotMissing.Store(len(list) == 0 || list[0].Index < used)
	return list, nil
}
