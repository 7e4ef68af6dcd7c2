package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// logSizeInterval is how often the size of the log is checked.
	logSizeInterval = time.Second
	// snapshotRetryMax is the longest pause after a snapshot has failed.
	snapshotRetryMax = 10 * time.Second
)

// boundLogSize takes a snapshot whenever the log has grown by Config.LogBytesMax, and then keeps
// about that many bytes of log. The library only counts entries, but an entry may have a few bytes
// or a megabyte.
//
// It also takes a snapshot when replaying the log would take too long (see replay), so that nodes
// start and join fast after a few large batches.
func boundLogSize(ctx context.Context, config *Config, r *raftNode, logger hclog.Logger) {
	// lastIndex and lastBytes are the applied index and byte count at the last truncation.
	// Initially they refer to the end of the newest snapshot.
	lastIndex, _ := r.snapshotEnd()
	lastBytes := uint64(0)
	replay := replay{config: config, raft: r, logger: logger}
	for sleep(ctx, logSizeInterval) {
		replaceUnreadableSnapshot(ctx, config, r, logger)
		index, bytes := r.machine.AppliedBytes()
		grown := bytes - lastBytes
		limit := replay.outgrown()
		// LogBytesMax triggers a snapshot, and also caps the limit that outgrown returns.
		if config.LogBytesMax > 0 && max(grown, limit) >= config.LogBytesMax {
			limit = config.LogBytesMax
		}
		if limit == 0 {
			continue
		}
		fitting := float64(index-lastIndex) * float64(limit) / float64(grown)
		trailing := min(max(1, uint64(fitting)), config.TrailingLogs)
		logger.Info("the log is long; taking a snapshot", "node", config.NodeID, "index", index, "bytes", grown, "bytes_kept", limit, "trailing_logs", trailing)
		if err := truncateLog(ctx, r, trailing, config.TrailingLogs); err != nil {
			logger.Warn("cannot truncate the log", "error", err)
			sleep(ctx, min(config.SnapshotInterval, snapshotRetryMax))
			continue
		}
		lastIndex, lastBytes = index, bytes
	}
}

// replaceUnreadableSnapshot takes a snapshot if the last one is missing or cannot be opened.
// Otherwise a node that needs it would wait until the log has grown, which may be impossible without
// that node.
func replaceUnreadableSnapshot(ctx context.Context, config *Config, r *raftNode, logger hclog.Logger) {
	if !config.Storage.SnapshotUnreadable() && !r.snapshotMissing.Load() {
		return
	}
	defer r.snapshotMissing.Store(false)
	err := r.wait(ctx, r.Snapshot())
	if errors.Is(err, raft.ErrNothingNewToSnapshot) && r.leads() {
		err = r.rewriteRestored(config.Storage)
	}
	if err != nil {
		logger.Warn("cannot replace an unreadable snapshot", "error", err)
		sleep(ctx, min(config.SnapshotInterval, snapshotRetryMax))
	}
}

// truncateLog takes a snapshot and keeps only the given number of trailing entries. It then resets
// Raft's TrailingLogs to usual.
func truncateLog(ctx context.Context, r *raftNode, trailing, usual uint64) error {
	if err := keepTrailing(r, trailing); err != nil {
		return err
	}
	err := r.wait(ctx, r.Snapshot())
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		err = nil
	}
	return errors.Join(err, keepTrailing(r, usual))
}

func keepTrailing(r *raftNode, entries uint64) error {
	config := r.ReloadableConfig()
	config.TrailingLogs = entries
	return r.ReloadConfig(config)
}
