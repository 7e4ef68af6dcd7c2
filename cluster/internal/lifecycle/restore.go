package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"tally/cluster/internal/message"
	"tally/counter"
	"tally/internal/replication/peer"
)

const (
	// firstCheck is how long a restored node listens for other clusters before it serves for the first time.
	firstCheck = 3 * time.Second
	// conflictTTL is how long another cluster is reported after it was last heard.
	conflictTTL = 5 * time.Second
)

// FirstRecord returns the record of a node that has none, because it is new, or because a release before
// 0.25.0 has written its data. earlier has what such a release has stored about the node itself. The
// clusters that it has inferred to be replaced are dropped, because they can include a healthy one.
func FirstRecord(f Facts, earlier Record) Record {
	d := decision{f, State{Record: earlier}}
	if d.isNewlyRestored() {
		d.next.Record.Stopped = &message.Stop{Cause: message.StopUndeclared}
	}
	if len(earlier.Foreign) == 0 {
		d.next.Record.Accepted = f.listed()
	}
	return d.next.Record
}

// WithServed returns the record of a restored node that has served under an earlier release. From then
// on, only a replacement stops it.
func (r Record) WithServed() Record {
	r.Served = true
	if r.Stopped != nil && r.Stopped.Cause != message.StopReplaced {
		r.Stopped = nil
	}
	return r
}

// Replaces reports whether this node's cluster replaces another one, by its name or as the later of two.
func (s *State) Replaces(clusterID string) bool {
	return s.names(clusterID) || slices.Contains(s.superseded, Short(clusterID))
}

func (s *State) names(clusterID string) bool {
	return slices.Contains(s.Record.Replaces, Short(clusterID))
}

// Claim returns what this node tells a node of another cluster.
func (s *State) Claim() peer.Claim {
	return peer.Claim{Replaces: strings.Join(s.Record.Replaces, ","), Exact: s.Record.Exact, New: s.isNew, Idle: s.isIdle, Index: s.index}
}

// hasPlaceholder reports whether this node still has the configuration of its restore. A restore leaves
// the node's ID in place of its address, which the leader records only when it serves.
func (f *Facts) hasPlaceholder() bool {
	return f.isRestored() && f.isOnlyMember() && string(f.Servers[0].Address) == f.ID
}

// isNewlyRestored reports whether this node was restored or recovered, and has never served.
func (d *decision) isNewlyRestored() bool { return d.hasPlaceholder() && !d.next.Record.Served }

// checkOtherClusters stops the node if it must never serve again, and ends the first check of a restored node.
func (d *decision) checkOtherClusters() {
	record := &d.next.Record
	if d.Now.Sub(d.next.conflictAt) >= d.Deadlines.Scale(conflictTTL) {
		d.next.Conflict = ""
	}
	for _, a := range d.Calls { // only members send their status
		if len(record.Replaces) == 0 && len(a.Info.Replaces) <= ReplacesMax {
			record.Replaces = a.Info.Replaces
		}
		record.Exact = record.Exact || a.Info.ReplacesExact
		d.stop(a.Info.ReplacedBy)
	}
	for _, a := range slices.Concat(d.Hellos, d.Calls) {
		if d.isForeign(a.Hello) {
			d.meet(a)
		}
	}
	switch {
	case record.Stopped != nil:
		reason, problem, _ := d.explainStop(*record.Stopped)
		d.become(Stopped, reason, problem+stepsInLog)
	case !d.isNewlyRestored():
	case d.Complete && d.Now.Sub(d.Started) >= d.Deadlines.Scale(firstCheck) && !d.next.Refuses():
		record.Served = true
	default:
		d.become(Checking, counter.ReasonChecking, d.ID+" was restored or recovered, and is checking that the old nodes have stopped; try again in a few seconds")
	}
}

// meet decides what a node of another cluster means for this one.
func (d *decision) meet(a Answer) {
	claim, order := a.Hello.Claim, d.compareSibling(a.Hello)
	if id := Short(a.Hello.ClusterID); order > 0 && !d.isNewlyRestored() {
		d.next.superseded = without(d.next.superseded, id)
		if claim.Idle { // a node of 0.25.0 does not stop, and must still be reported
			d.next.superseded = offer([]string{id}, d.next.superseded)
		}
	}
	isReplaced := d.next.Replaces(a.Hello.ClusterID)
	mayServe := a.Contact != Calls && !claim.Idle // a call carries no claim
	// A rival takes this node for one of its members, or takes the place of the same cluster.
	isRival := !isReplaced && (a.Contact == Calls || mayServe && d.isSibling(a.Hello))
	isInTheWay := !isReplaced && a.Contact == Answers &&
		(slices.Contains(d.otherMembers(), a.Address) || d.isOnlyMember() && slices.Contains(d.listed(), a.Address))
	other := message.Stop{Cluster: Short(a.Hello.ClusterID), Node: a.Hello.NodeID, Address: a.Address}
	switch {
	case !claim.New && slices.Contains(strings.Split(claim.Replaces, ","), Short(d.ClusterID)):
		other.Cause = message.StopReplaced
		d.stop(&other)
	case d.isNewlyRestored() && (isRival || isReplaced && mayServe):
		other.Cause = message.StopRefused
		d.stop(&other)
	case !claim.New && order < 0:
		other.Cause = message.StopReplaced
		d.stop(&other)
	case isRival || isInTheWay:
		d.next.conflictAt = d.Now
		d.next.Conflict = fmt.Sprintf("%s at %s belongs to cluster %s, which may serve the same clients as cluster %s",
			other.Node, other.Address, other.Cluster, Short(d.ClusterID))
	}
}

// isSibling reports whether another cluster was declared to replace the same one as this cluster, and neither
// of the two names the other.
func (d *decision) isSibling(other peer.Hello) bool {
	replaces := strings.Split(other.Claim.Replaces, ",")
	return slices.ContainsFunc(replaces, d.next.names) && !d.next.names(other.ClusterID) && !slices.Contains(replaces, Short(d.ClusterID))
}

// compareSibling returns -1 if this cluster has begun before a sibling, 1 if after it, and otherwise 0. A
// restored log begins at the time in microseconds, and grows more slowly than that time, so the later cluster
// keeps the higher index. If a clock was wrong, the indexes and the IDs still choose one of the two.
func (d *decision) compareSibling(other peer.Hello) int {
	// If 0.25.0 has made both, they may have inherited the shared ID, and an upgrade must stop neither.
	if !d.isSibling(other) || !other.Claim.Exact && !d.next.Record.Exact {
		return 0
	}
	return cmp.Or(cmp.Compare(d.LastIndex, other.Claim.Index), cmp.Compare(d.ClusterID, other.ClusterID))
}

// stop records why the node never serves again, unless it already has a reason. why may be nil.
func (d *decision) stop(why *message.Stop) {
	if d.next.Record.Stopped == nil {
		d.next.Record.Stopped = why
	}
}

// successors returns the answers of the nodes whose cluster replaces one that was set aside here, or the same
// cluster as one of those. If there are any, an empty node joins no other, because an outdated address may
// lead to a copy.
func (d *decision) successors() []Answer {
	var replaced []string
	for _, r := range d.SetAsideClusters {
		replaced = append(append(replaced, r.ID), r.Replaces...)
	}
	return slices.DeleteFunc(slices.Clone(d.Statuses), func(a Answer) bool {
		return !slices.ContainsFunc(a.Info.Replaces, func(id string) bool { return slices.Contains(replaced, id) })
	})
}
