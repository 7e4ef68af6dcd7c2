package compaction

import (
	"math"
	"math/rand/v2"
)

// entryOverheadBytes is about what a log store adds to the data of an entry.
const entryOverheadBytes = 48

// With ScaleWithState, the log can have many more entries than SnapshotThreshold and TrailingLogs.
// These entries must fit into LogBytesMax on disk: half of it is for the entries that a snapshot
// keeps, and half for those that follow the snapshot.

// backlog is the applied part of the log that follows the last snapshot.
type backlog struct{ entries, dataBytes uint64 }

func (b backlog) diskBytes() float64 { return float64(b.dataBytes + b.entries*entryOverheadBytes) }

// currentBacklog returns the backlog up to the applied index. It is empty without ScaleWithState.
func (c *Compactor) currentBacklog(applied uint64) backlog {
	if !c.ScaleWithState {
		return backlog{}
	}
	covered, _ := c.Raft.SnapshotEnd()
	return backlog{entries: applied - min(covered, applied), dataBytes: c.Raft.Machine.BytesAfterSnapshot()}
}

// backlogShare returns the part of LogBytesMax at which the next snapshot is due. It is less than
// half, because the log grows between two checks. It is random, so that the nodes do not all write
// their snapshots at the same time.
func backlogShare() float64 { return 0.38 + 0.1*rand.Float64() }

// fillsShare reports whether a backlog takes its share of LogBytesMax.
func (c *Compactor) fillsShare(b backlog, share float64) bool {
	return c.LogBytesMax > 0 && b.entries >= c.SnapshotThreshold && b.diskBytes() >= share*float64(c.LogBytesMax)
}

// trailingMax returns the most entries that the snapshot of a backlog may keep.
func (c *Compactor) trailingMax(b backlog) uint64 {
	switch {
	case b.entries == 0:
		return c.TrailingLogs
	case c.LogBytesMax == 0:
		return math.MaxUint64
	}
	entryBytes := b.diskBytes() / float64(b.entries)
	fitting := uint64(float64(c.LogBytesMax/2) / entryBytes)
	return max(c.TrailingLogs, min(fitting, b.entries)) // older entries may be much larger
}
