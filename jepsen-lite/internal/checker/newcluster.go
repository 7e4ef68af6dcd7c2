package checker

import (
	"maps"
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

// clusterDistanceMin is the least distance between the last entry of a cluster and the start of its
// successor. Within a cluster, only Raft's own entries leave holes.
const clusterDistanceMin = 100_000

// findStarts records the first revisions of new clusters: snapshots that are far from any entry.
func (l *committedLog) findStarts() {
	for _, r := range l.restores {
		if r.base >= history.RestoredRevisionMin && l.after(r.base-clusterDistanceMin) == l.after(r.base) {
			l.starts = append(l.starts, r.base)
		}
	}
	slices.Sort(l.starts)
	l.starts = slices.Compact(l.starts)
}

// clusterOf returns how many clusters preceded the cluster of a revision.
func (l *committedLog) clusterOf(revision uint64) int {
	if revision < history.RestoredRevisionMin {
		return 0
	}
	count, _ := slices.BinarySearch(l.starts, revision+1)
	return max(1, count)
}

func (l *committedLog) sameCluster(a, b uint64) bool { return l.clusterOf(a) == l.clusterOf(b) }

// isLost reports whether a revision of a replaced cluster is missing in the next one.
// joinClusters has sorted kept.
func (l *committedLog) isLost(revision uint64) bool {
	cluster := l.clusterOf(revision)
	return cluster >= len(l.kept) || revision > l.kept[cluster]
}

// newCluster is a cluster that began with a backup or with the data of a survivor.
type newCluster struct {
	kept   uint64 // last index of the old cluster that is in its state
	start  uint64 // its first revision
	fault  period
	backup bool // it began with a backup, which was requested at fault.begin
}

// lost reports whether a revision of the old cluster is missing in the new one.
func (c newCluster) lost(revision uint64) bool { return c.kept < revision && revision < c.start }

// mayLose reports whether a revision is lost and the loss is allowed. It is allowed only if a
// client saw the revision after the backup was requested.
func (c newCluster) mayLose(revision uint64, seen time.Duration) bool {
	return c.lost(revision) && c.backup && seen >= c.fault.begin
}

// joinClusters turns the logs of successive clusters into one. It replaces the lost entries with one
// entry for the start of the new cluster, and removes the allowed losses from the history. The other
// checks then report every other loss.
func joinClusters(h *history.History, l *committedLog, result *Result) (clusters []newCluster) {
	var begin time.Duration
	for _, f := range h.Faults {
		switch kind := f.What.Kind; {
		case kind != history.RecoverSurvivor && kind != history.RestoreBackup && kind != history.RestoreArchive:
		case f.What.Phase == history.Begin:
			begin = f.At
		case f.What.Proof != "":
			clusters = append(clusters, newCluster{fault: period{begin, f.At}, backup: kind != history.RecoverSurvivor})
		}
	}
	if len(clusters) != len(l.kept) {
		result.unknown("the history has %d new clusters, but the journals have %d", len(clusters), len(l.kept))
		return nil
	}
	slices.Sort(l.kept)
	for i := range clusters {
		c := &clusters[i]
		if i >= len(l.starts) || l.starts[i] <= l.kept[i] {
			result.violationAt(l.timeAt(l.kept[i]), "the new cluster after entry %d did not begin far above the old revisions", l.kept[i])
			return nil
		}
		c.kept, c.start = l.kept[i], l.starts[i]
		maps.DeleteFunc(l.at, func(index uint64, _ *entry) bool { return c.lost(index) })
		l.entries = slices.DeleteFunc(l.entries, func(e *entry) bool { return c.lost(e.index) })
		l.entries = slices.Insert(l.entries, l.after(c.kept), &entry{index: c.start, newCluster: true})
		c.forgetLosses(h)
	}
	return clusters
}

// forgetLosses removes the replies and events that the new cluster was allowed to lose.
func (c newCluster) forgetLosses(h *history.History) {
	for i := range h.Operations {
		o := &h.Operations[i]
		// A Redis read is identified by a value, which both clusters may have had.
		ambiguous := c.backup && o.Reply.NoRevision && o.Op.Kind.IsRead() && o.Returned >= c.fault.begin && o.Invoked <= c.fault.end
		if ambiguous || c.mayLose(o.Reply.Revision, o.Returned) {
			o.Outcome, o.Reply = history.TypeInfo, history.Reply{}
		}
	}
	for i := range h.Messages {
		m := &h.Messages[i]
		// Resets stay, because they replace earlier events.
		m.What.Events = slices.DeleteFunc(m.What.Events, func(e history.Event) bool { return e.Type != "reset" && c.mayLose(e.Revision, m.At) })
	}
}

// withoutLost removes the queries for revisions that were lost by restoring a backup.
func withoutLost(queries []query, clusters []newCluster) []query {
	for _, c := range clusters {
		queries = slices.DeleteFunc(queries, func(q query) bool { return c.backup && c.lost(q.revision) })
	}
	return queries
}

// inNewCluster returns the state with which a cluster begins at a revision.
func (s groups) inNewCluster(revision uint64) groups {
	after := make(groups, len(s))
	for name, g := range s {
		g.modRevision = revision
		after[name] = g
	}
	return after
}
