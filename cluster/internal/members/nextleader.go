package members

import (
	"cmp"
	"slices"
	"time"

	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
	"tally/counter"
)

// This file decides who should lead. It does no I/O, and reads no clock.

// fitness says how well a voter would lead. A higher one is better.
type fitness int

const (
	silent     fitness = iota // it has not answered
	unable                    // it would refuse changes, or most voters could not forward theirs
	notServing                // it is not ready, for example because it is catching up
	slow                      // its disk is
	fit
)

func fitnessOf(view status.View, id string) fitness {
	switch voter, answered := view.Answers[id]; {
	case !answered:
		return silent
	case !canCommit(view, voter):
		return unable
	case !voter.Serving:
		return notServing
	case voter.Disk.Slow:
		return slow
	}
	return fit
}

// canCommit reports whether a voter has disk space, and is linked with a majority that has space too.
func canCommit(view status.View, voter message.NodeInfo) bool {
	usable := 0
	for _, id := range view.Voters {
		isFull := view.Answers[id].DiskFull || id == view.Self.ID && view.Self.DiskFull
		if !isFull && (id == voter.ID || slices.Contains(voter.Linked, id)) {
			usable++
		}
	}
	return !voter.DiskFull && usable > len(view.Voters)/2
}

// rank returns the candidates with the best successor first. Equal ones keep their order. Unfit ones
// come last but stay eligible, because a leader that stops needs any successor.
func rank(view status.View, candidates []string) []string {
	return slices.SortedStableFunc(slices.Values(candidates), func(a, b string) int {
		return cmp.Or(
			cmp.Compare(fitnessOf(view, b), fitnessOf(view, a)),
			cmp.Compare(view.Answers[b].LeaderPriority, view.Answers[a].LeaderPriority),
			cmp.Compare(len(view.Answers[b].Linked), len(view.Answers[a].Linked)),
			cmp.Compare(roughSync(view.Answers[a]), roughSync(view.Answers[b])),
			cmp.Compare(suspectHandovers(view.Self, a), suspectHandovers(view.Self, b)),
		)
	})
}

// roughSync returns a voter's last sync time, without differences that users would not notice. A voter
// that has just restarted needs several rounds before it calls itself slow.
func roughSync(voter message.NodeInfo) time.Duration {
	return voter.Disk.Sync.Truncate(status.NoticeableSync)
}

// A reason says why a leader should go. The zero value means that it should stay.
type reason struct {
	label     string        // in the metric; never rename one
	text      string        // for the log; it describes the successor
	probation time.Duration // how long the reason must last
	isOutage  bool          // changes fail meanwhile
}

var (
	noSpace        = reason{"disk_full", "that has enough disk space for writes; free space on this node's disk", 0, true}
	unreachable    = reason{"unreachable", "that a quorum can connect to; check this node's peer address and firewall", 2 * time.Second, true}
	slowDisk       = reason{"slow_disk", "whose fsync is much faster; check this node's disk and CPU", 2 * time.Second, false}
	brokenLink     = reason{"broken_link", "that reaches more voters; check this node's network", 5 * time.Second, false}
	higherPriority = reason{"priority", "with a higher priority", 5 * time.Second, false}

	reasons = []reason{noSpace, unreachable, slowDisk, brokenLink, higherPriority}
)

// reasonToGo returns why this node, as the leader, should hand over to a voter.
func reasonToGo(view status.View, id string) reason {
	self, voter, fitness := view.Self, view.Answers[id], fitnessOf(view, id)
	switch {
	case fitness <= unable || voter.Role == counter.RoleLeader:
		return reason{}
	case !canCommit(view, self) && self.RefusesWrites != "":
		return noSpace
	case !canCommit(view, self):
		return unreachable
	case fitness != fit || voter.AppliedIndex < view.EarlierCommit || !reachesAsMany(view, voter):
		return reason{} // the cluster serves, so a handover must make nothing worse
	case self.Disk.Slow:
		return slowDisk
	case voter.LeaderPriority > self.LeaderPriority:
		return higherPriority
	case voter.LeaderPriority == self.LeaderPriority && reachesMore(view, voter):
		return brokenLink
	}
	return reason{}
}

// reachesAsMany reports whether the voter, as the leader, could serve all members that this node can.
func reachesAsMany(view status.View, voter message.NodeInfo) bool {
	for _, id := range view.Self.Linked {
		_, answered := view.Answers[id]
		if answered && id != voter.ID && !slices.Contains(voter.Linked, id) {
			return false
		}
	}
	return slices.Contains(voter.Linked, view.Self.ID)
}

// reachesMore reports whether the voter is linked with another one that this node does not reach. A
// voter that still follows counts as reached: its link may only be congested by a catch-up.
func reachesMore(view status.View, voter message.NodeInfo) bool {
	return slices.ContainsFunc(view.Voters, func(id string) bool {
		isReached := id == view.Self.ID || slices.Contains(view.Self.Linked, id) || slices.Contains(view.Following, id)
		return !isReached && slices.Contains(voter.Linked, id)
	})
}

// suspectHandovers counts the recent handovers to a voter since it last led until a clean stop. They
// have not lasted, so the voter may have a fault that its status does not show.
func suspectHandovers(self message.NodeInfo, id string) (count int) {
	resignations := self.Resignations[id]
	for _, handover := range self.Handovers[id] {
		if len(resignations) == 0 || handover > slices.Max(resignations) {
			count++
		}
	}
	return count
}
