// Package compaction limits the size and the age of the log, repairs corrupt data, and refuses changes
// before a disk is full.
package compaction

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/cluster/internal/raftnode"
	"tally/internal/replication/storage"
)

const (
	// logSizeInterval is how often the size of the log is checked.
	logSizeInterval = time.Second
	// snapshotRetryMax is the longest pause after a snapshot has failed.
	snapshotRetryMax = 10 * time.Second
	// replayBytesMin is the log size below which replay time never triggers a snapshot.
	replayBytesMin = 4 << 20
	// replayIdlePart limits the log of an idle cluster to 1/16 of the snapshot's size.
	replayIdlePart = 16
)

// Compactor takes the snapshots that the library would not take. See cluster.Settings.
type Compactor struct {
	LogBytesMax, TrailingLogs uint64
	SnapshotInterval          time.Duration
	SnapshotThreshold         uint64
	ScaleWithState            bool

	Raft       *raftnode.Node
	Storage    *storage.Store
	Logger     hclog.Logger
	Unarchived *Unarchived
	Log        raft.LogStore // the log as Raft uses it
	// Archived returns the newest revision in the archive: 0 if it is unknown, and math.MaxUint64 without
	// an archive.
	Archived func() uint64
	AgeTime  func() time.Time // see logtime.AgeClock

	// snapshotMissing is set when Raft wants to send its snapshot, and the store does not list it.
	snapshotMissing atomic.Bool
	replayBytes     uint64 // size of the log after the snapshot, as of the last check
	ageCheckedMs    int64  // the time that checkAge last used
	ageSnapshot     dueSnapshot
}

// BoundLogSize takes a snapshot whenever the log has grown by LogBytesMax, and then keeps
// about that many bytes of log. The library only counts entries, but an entry may have a few bytes
// or a megabyte.
//
// It also takes a snapshot when replaying the log would take too long (see outgrown), so that nodes
// start and join fast after a few large batches. And it replaces old entries and snapshots; see age.go.
func (c *Compactor) BoundLogSize(ctx context.Context) {
	// lastIndex and lastBytes are the applied index and byte count at the last truncation.
	// Initially they refer to the end of the newest snapshot.
	lastIndex, _ := c.Raft.SnapshotEnd()
	lastBytes := uint64(0)
	share := backlogShare()
	c.Unarchived.resume(ctx, c.Storage.Log, mark{lastIndex, lastBytes})
	for raftnode.Sleep(ctx, logSizeInterval) {
		c.repair(ctx)
		index, bytes := c.Raft.Machine.AppliedBytes()
		c.Unarchived.advance(mark{index, bytes})
		c.checkAge(ctx)
		grown := bytes - lastBytes
		limit, pending := c.outgrown(), c.currentBacklog(index)
		if limit == 0 && c.fillsShare(pending, share) {
			limit = c.LogBytesMax / 2
		}
		// LogBytesMax triggers a snapshot, and also caps the limit that outgrown returns.
		if c.LogBytesMax > 0 && max(grown, limit) >= c.LogBytesMax {
			limit = c.LogBytesMax
		}
		if limit == 0 {
			continue
		}
		fitting := float64(index-lastIndex) * float64(limit) / float64(grown)
		trailing := min(max(1, uint64(fitting)), c.trailingMax(pending))
		c.Logger.Info("taking a routine snapshot, so that old entries can be deleted from the Raft log; no action is needed", "node", c.Raft.ID, "index", index, "bytes", grown, "bytes_kept", limit, "trailing_logs", trailing)
		if err := truncateLog(ctx, c.Raft, trailing, c.TrailingLogs); err != nil {
			c.Logger.Warn("cannot truncate the Raft log, so it keeps growing; if this repeats, check the disk and its free space", "error", err)
			raftnode.Sleep(ctx, min(c.SnapshotInterval, snapshotRetryMax))
			continue
		}
		lastIndex, lastBytes, share = index, bytes, backlogShare()
	}
}

// outgrown returns how many bytes of log to keep if the log is too long, and 0 if it is not. The
// log is too long if it has more bytes than the snapshot. An idle cluster has a lower limit; see
// replayIdlePart. A node applies the log after the last snapshot again at each start.
func (c *Compactor) outgrown() uint64 {
	bytes := c.Raft.Machine.BytesAfterSnapshot()
	idle := bytes == c.replayBytes
	c.replayBytes = bytes
	if bytes < replayBytesMin {
		return 0
	}
	list, err := c.Storage.Snapshots.List()
	if err != nil {
		c.Logger.Warn("cannot read the size of the last snapshot, so the next snapshot may be delayed; if this repeats, check the disk", "error", err)
		return 0
	}
	size := uint64(replayBytesMin)
	if len(list) > 0 {
		size = max(size, uint64(list[0].Size))
	}
	if bytes < size && !(idle && bytes >= size/replayIdlePart) {
		return 0
	}
	return size
}

// truncateLog takes a snapshot and keeps only the given number of trailing entries. It then resets
// Raft's TrailingLogs to usual.
func truncateLog(ctx context.Context, r *raftnode.Node, trailing, usual uint64) error {
	if err := keepTrailing(r, trailing); err != nil {
		return err
	}
	err := r.Wait(ctx, r.Snapshot())
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		err = nil
	}
	return errors.Join(err, keepTrailing(r, usual))
}

func keepTrailing(r *raftnode.Node, entries uint64) error {
	return r.Reload(func(config *raft.ReloadableConfig) { config.TrailingLogs = entries })
}
