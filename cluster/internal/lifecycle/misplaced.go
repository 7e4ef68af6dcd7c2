package lifecycle

import (
	"fmt"
	"slices"
	"strings"

	"tally/counter"
)

// isStray reports whether this node's settings name nodes that it has never had anything to do with: it has
// always been alone, and did not name them when it was restored. Either its cluster is about to grow, or it
// is a trial machine that should have been emptied before it joins.
func (d *decision) isStray() bool {
	return d.isOnlyMember() && len(d.Known) <= 1 && !d.isNewlyRestored() && len(without(d.listed(), d.next.Record.Lineage.Named...)) > 0
}

// watched returns the addresses in the settings at which no other cluster should answer.
//
// A member checks --join only until that has succeeded once. Otherwise a cluster that later inherits one of
// these addresses would make a healthy node unready.
func (d *decision) watched() []string {
	if d.Peers != nil {
		return without(d.Peers.UnknownVoters(d.Servers), d.PeerAddr)
	}
	if d.next.joined && (!d.next.Settled || d.isStray()) {
		return d.Join
	}
	return nil
}

// checkSettings keeps law 5. In a larger cluster, the node only becomes unready, because one node's typing
// error must not stop the others.
func (d *decision) checkSettings() {
	d.findForeign()
	foreign, problem := strings.Join(d.next.Record.Foreign, " and "), ""
	switch {
	case d.Peers == nil && foreign != "":
		problem = fmt.Sprintf("%s has data of another cluster, so it cannot join the one at %s; "+
			`to join it, stop %[1]s and run "tally set-aside" for it; otherwise correct --join`, d.ID, foreign)
	// With a majority of the listed voters as its members, no second cluster with this list can be ready.
	case foreign != "" && 2*len(d.watched()) >= d.Peers.Voters:
		problem = fmt.Sprintf("another cluster than that of %s runs at %s; %s", d.ID, foreign, splitAdvice)
	}
	switch unknown := d.unknownInitialMembers(); {
	case problem != "" && d.isOnlyMember():
		d.become(Misplaced, counter.ReasonWrongCluster, problem)
	case problem != "":
		d.become(Member, counter.ReasonSettings, problem)
	case d.isStray() && len(d.watched()) > 0 && !d.next.looked:
		d.become(Misplaced, counter.ReasonChecking, d.ID+" is checking that its settings name no other cluster; try again in a few seconds")
	case unknown != "":
		d.become(Member, counter.ReasonSettings, fmt.Sprintf("the initial cluster names %s, never a member of the cluster that %s has data of; "+
			"to add a node, start it with an empty data directory and --join %s", unknown, d.ID, d.PeerAddr))
	}
}

// findForeign updates Record.Foreign. A silent address keeps its last answer, except in the one check of
// --join by a member whose settings once were right. The nodes of a replaced cluster do not count.
func (d *decision) findForeign() {
	watched, checksOnce := d.watched(), d.Peers == nil && !d.isStray()
	looked := d.Complete && len(without(without(watched, d.Asked.Hello...), union(d.Reachable, d.PeerAddr)...)) == 0
	var foreign []string
	ownAnswers := false
	for _, address := range watched {
		a, answered := find(d.Hellos, func(a Answer) bool {
			return a.Address == address && a.Err == nil && (d.Peers == nil || a.Hello.PeerAddr == address)
		})
		isForeign := slices.Contains(d.next.Record.Foreign, address) && !(checksOnce && looked)
		if answered {
			isForeign = d.isForeign(a.Hello) && !d.isNewlyRestored() && (d.isStray() || d.next.evidence(a) == 0)
		}
		if isForeign {
			foreign = union(foreign, address)
		}
		ownAnswers = ownAnswers || slices.Contains(d.Reachable, address) || a.Hello.ClusterID == d.ClusterID && a.Hello.NodeID != d.ID
	}
	if checksOnce && (ownAnswers || looked && len(foreign) == 0) {
		foreign, d.next.Settled = nil, true
	}
	d.next.Record.Foreign, d.next.looked = foreign, d.next.looked || looked
}

// unknownInitialMembers names the initial members that have never been in this cluster. A restored cluster
// keeps the list of the old one.
func (d *decision) unknownInitialMembers() string {
	var unknown []string
	for _, member := range d.InitialCluster {
		if !d.isRestored() && !slices.Contains(d.Known, member.ID) {
			unknown = append(unknown, member.ID)
		}
	}
	return strings.Join(unknown, " and ")
}
