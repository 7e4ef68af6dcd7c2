package checker

import (
	"time"

	"tally/jepsen-lite/history"
)

// checkConsumers checks the watchers that read the nodes' history. Like all watchers of a prefix,
// they must receive every event once and in order. In addition, no node may refuse their position.
// copyQueries compares the sums of their deltas with the state.
func checkConsumers(r *replay, config Config, result *Result) {
	c := watchCheck{replay: r, result: result, prefixFollowers: map[string]*prefixFollower{}}
	gaps, old := 0, 0
	for i := range r.history.Messages {
		at, m := r.history.Messages[i].At, &r.history.Messages[i].What
		c.at = at
		switch {
		case !m.Consumer:
		case m.Gap != "":
			if gaps++; !config.GapsAllowed && !isOfLostCluster(r, m.Position, at) {
				result.violationAt(at, "%s cannot continue after %s at %v; %s answered %s", m.Watcher, m.Position, at.Round(time.Millisecond), m.Node, m.Gap)
			}
		default:
			if c.message(m); m.Forgotten {
				old += len(m.Events)
			}
		}
	}
	for _, f := range c.prefixFollowers {
		c.endPrefix(f)
	}
	if old < config.Floors.HistoryEvents {
		result.unknown("consumers received %d events after a position that was no longer in memory; the run needs %d", old, config.Floors.HistoryEvents)
	}
	result.Checked = c.events
	result.summarize("%d consumers, %d events, %d of them after a position that was no longer in memory; %d sums of deltas; %d gaps",
		len(c.prefixFollowers), c.events, old, c.copies, gaps)
}

// isOfLostCluster reports whether the cluster of a position was being replaced by some time. A new
// cluster has no history of the old one, or only the part that its survivor had.
func isOfLostCluster(r *replay, position string, at time.Duration) bool {
	lost := 0
	for _, f := range r.history.Faults {
		if kind := f.What.Kind; f.At <= at && f.What.Phase == history.Begin && (kind == history.RecoverSurvivor || kind == history.RestoreBackup || kind == history.RestoreArchive) {
			lost++
		}
	}
	revision, err := history.RevisionOf(position)
	return err == nil && r.log.clusterOf(revision) < lost
}
