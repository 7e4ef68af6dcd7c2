package compaction

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"sort"
	"time"

	"github.com/hashicorp/raft"

	"tally/fsm"
)

// The log and the snapshots contain names that users have since deleted, so they are also limited by
// age. All ages are in log time, which the leader advances even if nobody writes. A node's own clock
// therefore deletes nothing, and AgeTime delays the effect of an outage. docs/internals/data-directory.md
// adds up the periods.
const (
	// logAgeMax is how long the log keeps an entry for followers that lag.
	logAgeMax = 24 * time.Hour
	// ageCheckInterval is the log time between two searches for old data.
	ageCheckInterval = time.Hour
	// A snapshot is due when the entry after the newest one has an age between these two. The age is
	// random, so that the nodes do not all write their snapshots at the same time.
	snapshotAgeMin, snapshotAgeMax = 6 * time.Hour, 10 * time.Hour
	// segmentAgeMax is the age of its first entry at which a segment of the log takes no more entries.
	segmentAgeMax = 3 * time.Hour
)

// A dueSnapshot is a snapshot that age has asked for. The zero value means that there is none.
type dueSnapshot struct {
	covers  uint64 // a snapshot that covers this entry is new enough
	applied uint64 // the last entry when the snapshot became due
}

// checkAge replaces what is too old. A step that fails does not keep the others from running.
func (c *Compactor) checkAge(ctx context.Context) {
	var err error
	if nowMs := min(c.Raft.Machine.TimeMs(), c.AgeTime().UnixMilli()); nowMs-c.ageCheckedMs < ageCheckInterval.Milliseconds() {
		err = c.takeDueSnapshot(ctx)
	} else {
		now, snapshotAge := time.UnixMilli(nowMs), snapshotAgeMin+rand.N(snapshotAgeMax-snapshotAgeMin)
		c.ageCheckedMs = nowMs
		c.ageSnapshot = dueSnapshot{covers: c.lastEntryBefore(now.Add(-snapshotAge)), applied: c.Raft.Machine.AppliedIndex()}
		err = errors.Join(
			c.Storage.EndSegment(c.lastEntryBefore(now.Add(-segmentAgeMax))),
			c.takeDueSnapshot(ctx),
			c.deleteUpTo(c.lastEntryBefore(now.Add(-logAgeMax))),
			c.Storage.EraseRemains(ctx, now.Add(-logAgeMax)),
		)
	}
	if err != nil && ctx.Err() == nil {
		c.Logger.Warn("cannot remove old data, so deleted names stay on this node's disk for longer; trying again within a few hours; if this repeats, check the disk and its free space", "error", err)
	}
}

// takeDueSnapshot takes the snapshot that is due, once the archive has caught up. A follower that
// received it earlier would lack entries that the archive needs, and could become the leader. The store
// then removes the snapshot before the previous one.
func (c *Compactor) takeDueSnapshot(ctx context.Context) error {
	due := c.ageSnapshot
	if due.covers == 0 || c.Archived() < due.applied {
		return nil
	}
	c.ageSnapshot = dueSnapshot{}
	covered, _ := c.Raft.SnapshotEnd()
	if covered >= due.covers {
		return nil
	}
	trailing := c.trailingMax(c.currentBacklog(c.Raft.Machine.AppliedIndex()))
	if covered == 0 { // the whole log is the fallback for the only snapshot
		trailing = math.MaxUint64
	}
	c.Logger.Info("taking a routine snapshot, because the last one is old; no action is needed", "node", c.Raft.ID)
	return truncateLog(ctx, c.Raft, trailing, c.TrailingLogs)
}

// deleteUpTo deletes the log up to index, except for the entries that the archive lacks, and those
// that the node needs if its newest snapshot is corrupt: the entries after the older snapshot, or all of
// them if there is none.
func (c *Compactor) deleteUpTo(index uint64) error {
	if index == 0 {
		return nil
	}
	snapshots, err := c.Snapshots().List()
	if err != nil || len(snapshots) < 2 {
		return err
	}
	// The last entry of the snapshot and of the archive stay, because the next entry is matched with them.
	firstKept := min(index+1, snapshots[len(snapshots)-1].Index, c.Archived())
	if firstKept <= 1 {
		return nil
	}
	return c.Log.DeleteRange(1, firstKept-1)
}

// lastEntryBefore returns the index of the last applied entry that is older than t, or 0 if the log
// has none.
func (c *Compactor) lastEntryBefore(t time.Time) uint64 {
	first, err := c.Log.FirstIndex()
	applied := c.Raft.Machine.AppliedIndex()
	if err != nil || first == 0 || first > applied {
		return 0
	}
	isOld := func(i int) bool {
		timeMs := c.timeFrom(first+uint64(i), applied)
		return timeMs != 0 && timeMs < t.UnixMilli()
	}
	if !isOld(0) {
		return 0
	}
	return first + uint64(sort.Search(int(applied-first)+1, func(i int) bool { return !isOld(i) })) - 1
}

// timeFrom returns the time of the first command from index to last, because Raft's own entries have
// none. It returns 0 if there is no command, or if an entry cannot be read.
func (c *Compactor) timeFrom(index, last uint64) int64 {
	var entry raft.Log
	for ; index <= last && c.Log.GetLog(index, &entry) == nil; index++ {
		if timeMs := fsm.TimeOf(&entry); timeMs != 0 {
			return timeMs
		}
	}
	return 0
}
