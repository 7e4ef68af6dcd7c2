package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"tally/cluster/internal/message"
	"tally/fsm"
	"tally/internal/replication/peer"
)

// isInitialMember reports whether --initial-cluster has nothing left to ask for.
func (d *decision) isInitialMember() bool {
	return d.hasData() && (!d.next.Record.Joining || d.Removed)
}

// followInitialCluster bootstraps a cluster once all initial members have confirmed that they have no
// data and the same list. If one of them was restored, it joins that one instead.
func (d *decision) followInitialCluster() Action {
	o := d.Outcome
	if o != nil && o.Kind == AskToJoin && o.Err == nil {
		d.next.Record.Joining = false
	}
	switch {
	case d.isInitialMember():
		d.become(Member, "", "")
		return Action{}
	case o != nil && o.Err != nil && o.Kind == AskToJoin:
		return d.failed(Joining, fmt.Sprintf("the restored cluster has not let this node join yet: %v", o.Err))
	case o != nil && o.Err != nil:
		return d.failed(Forming, o.Err.Error())
	case !d.hasStatuses():
		return d.keepWaiting()
	case d.hasData() && d.Leader != "": // the listed nodes may be gone by now
		return d.try(Joining, Action{Kind: AskToJoin, Voter: true}, "asking the leader for a vote")
	}
	restored := d.restoredToJoin()
	// A node that is making its first check admits no member.
	if via, found := find(restored, func(a Answer) bool { return a.Info.Serving }); found {
		d.next.Record.Joining = true
		return d.try(Joining, Action{Kind: AskToJoin, Via: via.Address, Voter: true}, "waiting for the log of "+via.Hello.NodeID)
	}
	switch {
	case len(restored) > 0:
		return d.await(Joining, fmt.Sprintf("waiting until the restored node %s is ready; if this lasts, read its log", restored[0].Hello.NodeID))
	case d.hasData():
		return d.await(Joining, "waiting for a leader that makes this node a voter")
	}
	return d.formInitialCluster()
}

// restoredToJoin returns the answers of the members of a restored cluster that this node should join. A node
// with another ID than the listed one counts only if its cluster replaces one that was set aside here.
// Otherwise the list may have a typo, or the address may have passed to another cluster.
func (d *decision) restoredToJoin() []Answer {
	if d.ClusterID != "" && !d.next.Record.Joining { // it is an initial member of the cluster of a plan
		return nil
	}
	if successors := d.successors(); len(successors) > 0 {
		return successors
	}
	return slices.DeleteFunc(slices.Clone(d.Statuses), func(a Answer) bool {
		isWanted := a.Hello.NodeID == d.listedID(a.Address) || d.ClusterID != "" // then other clusters refuse to answer
		return a.Err != nil || a.Info.LastIndex < fsm.LogStartInterval || !isWanted
	})
}

func (d *decision) listedID(address string) string {
	member, _ := find(d.InitialCluster, func(m message.InitialMember) bool { return m.PeerAddr == address })
	return member.ID
}

func (d *decision) formInitialCluster() Action {
	// A refusal explains more than any other answer.
	if a, found := find(d.Statuses, func(a Answer) bool { return remoteRefusal(a.Err) != nil }); found {
		if d.SetAside {
			return d.await(Forming, explainRefusal(a.Address, remoteRefusal(a.Err)))
		}
		if d.ClusterID == "" {
			_, err := d.checkInitialMember(a)
			return Action{Kind: Exit, Err: err}
		}
	}
	var reasons []string
	for _, a := range d.Statuses {
		reason, err := d.checkInitialMember(a)
		// A node that has confirmed a plan already belongs to a cluster, whose leader will contact it.
		// After a set-aside, the answer may come from an old node that has not been stopped yet.
		if err != nil && d.ClusterID == "" && !d.SetAside {
			return Action{Kind: Exit, Err: err}
		} else if err != nil {
			reason = err.Error()
		}
		reasons = append(reasons, reason)
	}
	if reason := cmp.Or(strings.Join(without(reasons, ""), "; "), d.refuseEmptyCluster()); reason != "" {
		return d.await(Forming, d.explain(reason))
	}
	return d.found(d.InitialCluster)
}

// checkInitialMember returns "" if another initial member is ready, a reason to keep waiting, or an error if
// the failure is permanent.
func (d *decision) checkInitialMember(a Answer) (waiting string, err error) {
	self, id, address := d.ID, d.listedID(a.Address), a.Address
	refused, _ := errors.AsType[*peer.RefusedError](a.Err)
	switch own := message.ListOf(d.InitialCluster); {
	case refused != nil && refused.ByRemote:
		return "", fmt.Errorf("the node at %s refuses this node: %s", address, refused.Reason)
	case refused != nil: // this node refused the peer; wait until the peer is fixed
		return refused.Reason, nil
	case errors.As(a.Err, new(*net.DNSError)): // its text has a UDP port that changes
		return fmt.Sprintf("waiting for the initial member %s at %s, whose host name does not resolve; check the name and DNS (the name of a container may resolve only while it runs)", id, address), nil
	case a.Err != nil:
		waiting = fmt.Sprintf("waiting for the initial member %s at %s; start it", id, address)
		if failed := new(net.OpError); !errors.As(a.Err, &failed) || failed.Op != "dial" {
			waiting += ", or if it runs, check this address and the --peer-tls flags of both nodes"
		}
		return waiting, nil
	case a.Hello.NodeID != id:
		return "", fmt.Errorf("the node at %s is %s, not %s; correct the initial cluster", address, a.Hello.NodeID, id)
	case slices.Contains(a.Info.Members, self):
		return fmt.Sprintf("waiting for the log of the cluster of %s, which already lists this node as a member; if this lasts, check with tally status that the cluster has a leader", id), nil
	case len(a.Info.Members) > 0:
		return "", fmt.Errorf("%s already has a cluster without %s (members: %s); start %s with --join %s instead of --initial-cluster",
			id, self, strings.Join(a.Info.Members, ", "), self, address)
	case a.Hello.ClusterID != "" && d.ClusterID == "" && writerOf(d.InitialCluster) == self:
		return fmt.Sprintf("%s has confirmed a bootstrap by an earlier data directory of %s; restart %s with an empty data directory", id, self, id), nil
	case !slices.Equal(a.Info.InitialCluster, own):
		return fmt.Sprintf("%s was started with another initial cluster (%s) than %s (%s); correct one of them and restart that node",
			id, cmp.Or(strings.Join(a.Info.InitialCluster, ","), "none"), self, strings.Join(own, ",")), nil
	}
	return "", nil
}

// found returns the action of a node that agrees with all the others on the members of a new cluster.
func (d *decision) found(members []message.InitialMember) Action {
	if writer := writerOf(members); writer != d.ID {
		return d.try(Forming, Action{Kind: Found}, fmt.Sprintf("waiting for %s to bootstrap the cluster", writer))
	}
	action := Action{Kind: Found, Members: members, Incarnations: map[string]string{d.ID: d.Incarnation}, Level: d.HighestLevel}
	for _, a := range d.Statuses {
		if slices.Contains(members, message.InitialMember{ID: a.Hello.NodeID, PeerAddr: a.Address}) {
			action.Incarnations[a.Hello.NodeID] = a.Hello.Incarnation
		}
		action.Level = min(action.Level, a.Hello.HighestLevel)
	}
	return d.try(Forming, action, "bootstrapping the cluster")
}

// writerOf returns the ID of the initial member that writes the first entry of the log.
func writerOf(members []message.InitialMember) string {
	return slices.MinFunc(members, func(a, b message.InitialMember) int { return strings.Compare(a.ID, b.ID) }).ID
}

// refuseEmptyCluster returns why the empty nodes must not bootstrap a cluster without data, or "".
func (d *decision) refuseEmptyCluster() string {
	if d.SetAside {
		return "no node in the settings has data"
	}
	if a, found := find(d.Statuses, func(a Answer) bool { return a.Info.SetAside }); found {
		return AwaitsRestore(a.Hello.NodeID)
	}
	return ""
}

// AwaitsRestore says why a node whose data was set aside takes part in no empty cluster.
func AwaitsRestore(id string) string {
	return fmt.Sprintf("the data of %s was set aside; restore one node, or to give up the old data and start an empty cluster, remove the folder old from the data directory of %[1]s", id)
}

// explain adds advice to what a node waits for, if its data was set aside.
func (d *decision) explain(waiting string) string {
	if !d.SetAside {
		return waiting
	}
	waiting += ". The data of this node was set aside, so it waits for a restored node. If you have restored one, start it"
	if d.Peers == nil {
		waiting += "; if this node's settings do not name it, set join to its peer address, and remove initial-cluster"
	}
	return waiting + ". If you have not, stop one node and restore it" + restoreInLog +
		". To give up the old data and start an empty cluster, remove the folder old from the data directory"
}

// explainRefusal says what to do if a running cluster refuses this node after a set-aside.
func explainRefusal(address string, refusal error) string {
	return fmt.Sprintf("the data of this node was set aside, but the cluster at %s still runs. If that is the old cluster, stop all of its nodes. "+
		"If it is the current one, stop this node and move its data back from the folder old, or do what the refusal says: %v", address, refusal)
}
