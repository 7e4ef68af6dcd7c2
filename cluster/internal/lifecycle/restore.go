package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"tally/cluster/internal/message"
	"tally/counter"
)

const (
	// oldClusterSilence is how long a restored node listens for old nodes, after its start and after it has
	// last heard one.
	oldClusterSilence = 3 * time.Second
	// successorSilence is how long a replaced node keeps refusing clients after it has last heard of the new
	// cluster. It outlasts an election or a quick restart there.
	successorSilence = 10 * time.Second
	// successorNews is how long after that moment it tells the other members. successorHopsMax is how often
	// they pass the news on, so that it cannot circle for ever.
	successorNews    = 3 * time.Second
	successorHopsMax = 2
	// oldNodesMax bounds Record.Heard: without TLS, anybody can call from any address.
	oldNodesMax = 16
)

// isNewlyRestored reports whether this node was restored, and has never found its old cluster stopped. A
// restore leaves the node's ID in place of its address, which the leader records only after the wait.
func (d *decision) isNewlyRestored() bool {
	return d.isRestored() && d.isOnlyMember() && string(d.Servers[0].Address) == d.ID && !d.next.Record.WaitEnded
}

// checkRestore keeps laws 1 to 3.
func (d *decision) checkRestore() {
	if d.isNewlyRestored() {
		d.awaitOldCluster()
	}
	if d.isNewlyRestored() {
		return
	}
	d.learnLineage()
	d.listenForSuccessor()
	since := func(t time.Time) bool { return d.Now.Sub(t) < d.Deadlines.Scale(successorSilence) }
	switch successor := d.next.successor; {
	case d.isStray() && d.next.Reason == counter.ReasonWrongCluster: // its settings say more than a claim
	case since(d.next.successorAt):
		d.become(Replaced, counter.ReasonReplaced, fmt.Sprintf(`%s serves no clients, because a restore or recovery has replaced its cluster with that of %s at %s; `+
			`if that was a mistake, stop %[2]s and the nodes that have joined it, and this cluster serves again within seconds; `+
			`to keep the new cluster, stop %[1]s and the other old nodes, and run "tally set-aside" for each; `+
			`to keep the old cluster after clients have used the new one, stop all nodes, set the new ones aside, and use "tally recover" on the old ones, or revisions go back for clients; `+
			`either way, the writes that only the other cluster has are lost`, d.ID, successor.ID, successor.Address))
	case d.isStray() && since(d.next.oldNodeAt):
		d.become(Misplaced, counter.ReasonWrongCluster, fmt.Sprintf(`%s has data of a restored cluster and cannot join another one, and its old cluster still runs; `+
			`to join, stop %[1]s and run "tally set-aside" for it; to replace the old cluster, give %[1]s the settings with which it was restored`, d.ID))
	}
	// A node without a quorum claims nothing, because no cluster would serve otherwise. The only voter need
	// not wait for its election.
	voters := d.voters()
	hasQuorum := d.Leader != "" || len(voters) == 1 && string(voters[0].ID) == d.ID
	d.next.claims = d.isRestored() && hasQuorum && !d.next.Refuses() && !d.isStray()
}

// awaitOldCluster keeps a restored node waiting while an old node may run. Any other cluster counts, because
// the backup may be from an earlier one than the one that runs.
func (d *decision) awaitOldCluster() {
	record := &d.next.Record
	record.Heard = slices.Clone(record.Heard)
	for _, a := range slices.Concat(d.Hellos, d.Calls) {
		at := slices.IndexFunc(record.Heard, func(old OldNode) bool { return old.Address == a.Address })
		old := OldNode{ID: a.Hello.NodeID, Address: a.Address, Cluster: a.Hello.ClusterID}
		// A restored cluster asks at all addresses in its settings, also where it has no member.
		isOld := d.isForeign(a.Hello) && (a.Contact != Asks || a.Hello.Claim.Evidence > 0 || d.next.evidence(a) > 0)
		switch {
		case isOld && at >= 0:
			record.Heard[at], d.next.oldNodeAt = old, d.Now
		case isOld && len(record.Heard) < oldNodesMax:
			record.Heard, d.next.oldNodeAt = append(record.Heard, old), d.Now
		case at >= 0 && a.Contact == Answers && a.Err == nil && !d.isForeign(a.Hello): // it has come back without its data
			record.Lineage = merge(record.Lineage, message.Lineage{Proven: []string{Short(record.Heard[at].Cluster)}})
			record.Heard = slices.Delete(record.Heard, at, at+1)
		}
	}
	var names []string
	for _, old := range record.Heard {
		names = union(names, old.ID+" at "+old.Address)
	}
	silence := d.Deadlines.Scale(oldClusterSilence)
	switch {
	case len(names) > 0:
		d.become(Waiting, counter.ReasonOldCluster, fmt.Sprintf(`%s was restored or recovered, and serves no clients while another cluster may run; `+
			`if that was a mistake, stop %[1]s, run "tally set-aside" for it, and move its earlier data back from the folder old; `+
			`otherwise stop the old nodes (%[2]s), run "tally set-aside" for each, and start them again; `+
			`if one of them will never come back, stop %[1]s and repeat the restore or recovery`, d.ID, strings.Join(names, ", ")))
	case !d.Complete || d.Now.Sub(d.Started) < silence || d.Now.Sub(d.next.oldNodeAt) < silence:
		d.become(Waiting, counter.ReasonChecking, d.ID+" was restored or recovered, and is checking that the old nodes have stopped; try again in a few seconds")
	default:
		record.Heard, record.WaitEnded, record.Lineage.Named = nil, true, d.listed()
	}
}

// listenForSuccessor notes the claims of other clusters, and what the members say about them.
func (d *decision) listenForSuccessor() {
	for _, a := range slices.Concat(d.Hellos, d.Calls) {
		own := d.next.evidence(a)
		if own > 0 && d.isStray() {
			own, d.next.oldNodeAt = 0, d.Now
		}
		news := a.Info.Successor
		if d.isForeign(a.Hello) && d.next.yields(own, a.Hello.Claim) {
			news = &message.Successor{ID: a.Hello.NodeID, Address: a.Address}
		}
		if news == nil {
			continue
		}
		// Hearsay does not renew what this node tells the others, unless it has nothing better. The order of
		// the IDs keeps the message the same while several nodes claim.
		isBetter := cmp.Or(cmp.Compare(news.Hops, d.next.successor.Hops), cmp.Compare(news.ID, d.next.successor.ID)) <= 0
		if isBetter || d.Now.Sub(d.next.newsAt) >= d.Deadlines.Scale(successorNews) {
			d.next.successor, d.next.newsAt = *news, d.Now
		}
		d.next.successorAt = d.Now
	}
	d.next.News = nil
	if news := d.next.successor; news.Hops < successorHopsMax && d.Now.Sub(d.next.newsAt) < d.Deadlines.Scale(successorNews) {
		news.Hops++
		d.next.News = &news
	}
}
