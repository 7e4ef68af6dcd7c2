package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"math"

	"github.com/hashicorp/raft"
)

// Frozen is the state at one index. The machine continues to change.
type Frozen struct {
	Index  uint64
	TimeMs int64  // log time
	Hash   string // state hash

	snapshot *snapshot
}

// Freeze returns the current state. Until Release, the machine keeps the old versions of what
// changes. Unlike Snapshot, it also works after Stop, because Raft does not get the result.
func (m *Machine) Freeze() (*Frozen, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil && !errors.Is(m.failed, errStopped) {
		return nil, m.failed
	}
	s := m.snapshotLocked()
	return &Frozen{Index: s.view.header.appliedIndex, TimeMs: s.view.header.timeMs, Hash: hashText(s.view.hash), snapshot: s}, nil
}

// Write writes the state as a backup.
func (f *Frozen) Write(to io.Writer) error { return f.snapshot.write(to) }

// Release frees the memory that only this state needs. Call it at most once.
func (f *Frozen) Release() { f.snapshot.Release() }

// ExpireUntil removes what a leader would have removed by a time, in Unix milliseconds. It applies
// entries that are in no log, so it is only for a machine outside a cluster.
func (m *Machine) ExpireUntil(timeMs int64) error {
	data := (&Command{Type: TypeExpire, TimeMs: timeMs, ExpireMax: 1024}).Append(nil)
	for m.NextDeadline() <= timeMs {
		h := m.header()
		if applied := m.applyEntry(&raft.Log{Index: h.appliedIndex + 1, Term: h.appliedTerm, Data: data}); applied.Err != nil {
			return applied.Err
		}
	}
	return nil
}

// TimeOf returns the time in a command, in Unix milliseconds. It returns 0 for other entries.
func TimeOf(entry *raft.Log) int64 {
	if entry.Type != raft.LogCommand || len(entry.Data) < bodyAt {
		return 0
	}
	return int64(binary.BigEndian.Uint64(entry.Data[timeAt:]))
}

// Identify returns the cluster and the index of a backup. It reads only the beginning.
func Identify(backup io.Reader) (clusterID string, index uint64, err error) {
	l := newLoader(newState(productLimits()))
	l.sections = sectionReader{source: backup, sum: sha256.New()}
	if l.state.level, err = l.sections.header(math.MaxUint8); err == nil {
		err = l.section(sectionMeta, l.meta)
	}
	return l.state.clusterID, l.state.appliedIndex, err
}
