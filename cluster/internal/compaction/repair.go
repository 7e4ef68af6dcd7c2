package compaction

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/raftnode"
)

// scrubInterval is the pause before each scrub.
const scrubInterval = time.Minute

// Scrub checks the data on disk again and again, until ctx ends. BoundLogSize repairs what it finds.
func (c *Compactor) Scrub(ctx context.Context) {
	for raftnode.Sleep(ctx, scrubInterval) {
		index, _ := c.Raft.SnapshotEnd()
		c.Storage.Scrub(ctx, index)
	}
}

// repair replaces corrupt data on disk with the state in memory.
func (c *Compactor) repair(ctx context.Context) {
	index, _ := c.Raft.SnapshotEnd()
	c.Storage.NoticeDeletions(index)
	if err := errors.Join(c.replaceUnreadableSnapshot(ctx), c.dropCorruptEntries(ctx)); err != nil {
		c.Logger.Warn("cannot repair a corrupt or missing snapshot or Raft log entry; check the disk and its free space, and take a backup before you restart this node", "error", err)
		raftnode.Sleep(ctx, min(c.SnapshotInterval, snapshotRetryMax))
	}
}

// replaceUnreadableSnapshot takes a snapshot if the last one is missing or corrupt. Otherwise a node
// that needs it would wait until the log has grown, which may be impossible without that node.
func (c *Compactor) replaceUnreadableSnapshot(ctx context.Context) error {
	if !c.Storage.SnapshotUnreadable() && !c.snapshotMissing.Load() {
		return nil
	}
	defer c.snapshotMissing.Store(false)
	err := c.Raft.Wait(ctx, c.Raft.Snapshot())
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return c.rewriteRestored()
	}
	return err
}

// dropCorruptEntries replaces the log up to its last corrupt entry with a snapshot, once that entry
// is applied.
func (c *Compactor) dropCorruptEntries(ctx context.Context) error {
	index := c.Storage.CorruptEntry()
	if index == 0 || index > c.Raft.Machine.AppliedIndex() {
		return nil
	}
	if covered, _ := c.Raft.SnapshotEnd(); covered < index {
		if err := c.Raft.Wait(ctx, c.Raft.Snapshot()); err != nil {
			return err
		}
	}
	return c.Storage.DropCorruptEntries(index)
}
