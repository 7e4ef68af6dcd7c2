package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/counter"
)

const splitAdvice = "correct --peers, or keep the data of one cluster and empty the volumes of the other, and start its nodes again"

// hasPlace reports whether this node has a leader, and the vote that --peers gives it.
func (d *decision) hasPlace() bool {
	server, isMember := d.self()
	return isMember && (server.Suffrage == raft.Voter) == d.Peers.Votes(d.PeerAddr) && d.Leader != ""
}

// followPeers keeps this node in the cluster that --peers describes: it founds the cluster, joins it, or
// asks for a change of its vote. Each step starts from what the nodes report now, so a crash or a new
// leader needs no special care. See docs/decisions/0015-one-list-of-peers.md.
func (d *decision) followPeers() Action {
	switch o := d.Outcome; {
	case d.hasPlace():
		d.next.Lost = ""
		d.settle()
		return Action{}
	case o != nil && o.Err != nil && o.Kind == AskToJoin:
		return d.failed(Joining, fmt.Sprintf("the leader has not given this node its place yet: %v", o.Err))
	case o != nil && o.Err != nil:
		return d.failed(Forming, o.Err.Error())
	case !d.hasStatuses():
		return d.keepWaiting()
	}
	d.Statuses, d.next.Lost = d.checkedStatuses(), ""
	listed := slices.DeleteFunc(slices.Clone(d.Statuses), func(a Answer) bool { return !slices.Contains(d.Peers.Addresses, a.Address) })
	hasData := func(a Answer) bool { return len(a.Info.Members) > 0 && a.Info.ClusterID != "" }
	first, anyData := find(listed, hasData)
	if other, split := find(listed, func(a Answer) bool { return hasData(a) && a.Info.ClusterID != first.Info.ClusterID }); split {
		return d.await(Forming, fmt.Sprintf("%s and %s belong to different clusters; %s", first.Info.ID, other.Info.ID, splitAdvice))
	}
	if via, found := find(listed, func(a Answer) bool { return a.Info.Leader != "" }); found {
		return d.askForPlace(via)
	}
	d.next.Lost = d.lostMajority(listed)
	if d.next.Lost != "" || d.hasData() {
		return d.await(Joining, cmp.Or(d.next.Lost, "no peer knows a leader"))
	}
	voters, reason := d.agreeOnVoters()
	if reason == "" {
		return d.found(voters)
	}
	if !anyData && !d.Peers.Restores {
		reason = d.explain(reason)
	}
	return d.await(Forming, reason)
}

// settle keeps a node that has just started unready until the votes match its list, so that a rolling update
// does not stop the next node while a majority depends on that one.
func (d *decision) settle() {
	d.become(Member, "", "")
	unknown := d.Peers.UnknownVoters(d.Servers)
	// Only this process's own contact counts: the others may have heard of a node just before it ended.
	surplus, isDown := find(d.voters(), func(s raft.Server) bool {
		return string(s.ID) != d.ID && !d.Peers.Votes(string(s.Address)) && !slices.Contains(d.Reachable, string(s.Address))
	})
	switch {
	case d.next.Settled:
	case len(unknown) > 0 && !d.next.looked:
		d.become(Member, counter.ReasonChecking, "asking "+strings.Join(unknown, " and ")+" for their cluster")
	case len(unknown) == 0 && isDown: // a list with unknown voters takes no vote away
		d.become(Member, counter.ReasonSettings, fmt.Sprintf("%s is down and not among the voters in --peers; waiting until it has lost its vote", surplus.ID))
	default:
		d.next.Settled = true
	}
}

// checkedStatuses turns misleading answers into failures. A name may lead to an IP address that has passed
// to another node, and a typo may lead to another cluster.
func (d *decision) checkedStatuses() []Answer {
	answers := slices.Clone(d.Statuses)
	for i, a := range answers {
		switch list := a.Info.Peers; {
		case a.Err != nil:
		case a.Hello.PeerAddr != a.Address:
			answers[i] = Answer{Address: a.Address, Err: fmt.Errorf("the node there advertises %s; check DNS, --peers and its --advertise-peer-addr", a.Hello.PeerAddr)}
		case d.ClusterID == "" && len(a.Info.Members) > 0 && list != nil && !d.Peers.Fits(list):
			answers[i] = Answer{Address: a.Address, Err: fmt.Errorf("it is in another cluster: %s; %s", d.Peers.Difference(d.ID, a.Hello.NodeID, list), message.MisfitAdvice)}
		}
	}
	return answers
}

// askForPlace sends this node's request to the leader, through a peer that knows it.
func (d *decision) askForPlace(via Answer) Action {
	server, isMember := d.self()
	isVoter, votes := isMember && server.Suffrage == raft.Voter, d.Peers.Votes(d.PeerAddr)
	switch unknown := d.Peers.UnknownVoters(d.Servers); {
	// A node that the leader has taken out may still find itself in its own configuration.
	case isMember && isVoter == votes && slices.Contains(via.Info.Members, d.ID):
		return d.await(Joining, "waiting for a message from the leader "+via.Info.Leader)
	case len(unknown) > 0 && isVoter && !votes:
		return d.await(Joining, fmt.Sprintf("it keeps its vote while the voter %s in --peers is no member; correct the list, or start that node", unknown[0]))
	}
	return d.try(Joining, Action{Kind: AskToJoin, Via: via.Address, Voter: votes}, "waiting for the log of "+via.Info.Leader)
}

// agreeOnVoters returns the initial members of a new cluster, or why there must be none yet. All peers
// must be empty, including those that will not vote.
func (d *decision) agreeOnVoters() (voters []message.InitialMember, waiting string) {
	var reasons []string
	voters = []message.InitialMember{{ID: d.ID, PeerAddr: d.PeerAddr}}
	for _, a := range d.Statuses {
		reasons = append(reasons, d.checkEmpty(a))
		voters = append(voters, message.InitialMember{ID: a.Hello.NodeID, PeerAddr: a.Address})
	}
	voters = slices.DeleteFunc(voters, func(m message.InitialMember) bool { return !d.Peers.Votes(m.PeerAddr) })
	entered, hasEntered := find(d.Statuses, func(a Answer) bool {
		return a.Hello.ClusterID != "" && a.Hello.ClusterID != d.ClusterID || a.Info.Term > 0
	})
	switch reasons = without(reasons, ""); {
	case len(reasons) > 0:
		return nil, strings.Join(reasons, "; ")
	// A cluster may have grown beyond this list, and lost the listed volumes. Its other members then
	// keep calling these addresses, and refuse the empty nodes that answer.
	case d.isRefused():
		return nil, "a cluster still has a member at this address; give this node the --peers of that cluster, or stop its nodes to begin a new one"
	case !d.Peers.Restores && d.refuseEmptyCluster() != "":
		return nil, d.refuseEmptyCluster()
	case writerOf(voters) != d.ID:
	case d.Now.Sub(d.Started) < d.Deadlines.LastSeen():
		return nil, "listening for members of an existing cluster"
	case hasEntered:
		return nil, fmt.Sprintf("%s has begun to enter a cluster of which no peer has data; start it with an empty data directory", entered.Hello.NodeID)
	}
	return voters, ""
}

// checkEmpty returns why a peer's answer does not allow a new cluster, or "".
func (d *decision) checkEmpty(a Answer) string {
	id, list := a.Hello.NodeID, a.Info.Peers
	switch difference := d.Peers.Difference(d.ID, id, list); {
	case a.Err != nil:
		return fmt.Sprintf("waiting for the peer at %s (%v)", a.Address, a.Err)
	case len(a.Info.Members) > 0:
		return fmt.Sprintf("waiting for a leader in the cluster of %s", id)
	case difference != "":
		return difference + "; make them equal"
	case list.Restores != d.Peers.Restores:
		return fmt.Sprintf("only one of %s and %s has --restore-from; give it to all peers, or to none", id, d.ID)
	}
	return ""
}

// lostMajority returns advice if the voters that still have their data are no majority. A node
// without data does not know the voters, and repeats the advice of a node that does.
func (d *decision) lostMajority(listed []Answer) string {
	var lost []string
	voters := d.voters()
	for _, a := range listed {
		if !d.hasData() && len(a.Info.Members) > 0 && a.Info.Lost != "" {
			return a.Info.Lost
		}
		old, found := find(voters, func(s raft.Server) bool { return string(s.Address) == a.Address })
		if found && a.Err == nil && len(a.Info.Members) == 0 && a.Hello.NodeID != string(old.ID) {
			lost = append(lost, string(old.ID))
		}
	}
	if len(lost) == 0 || len(voters)-len(lost) > len(voters)/2 {
		return ""
	}
	return fmt.Sprintf("the data of %s is lost, and the other voters are no majority; bring it back, or %s%s",
		strings.Join(lost, " and "), recoveryAdvice(message.NodeInfo{ID: d.ID, LastTerm: d.LastTerm, LastIndex: d.LastIndex}, d.Statuses), recoverInLog)
}

// recoveryAdvice names the survivor with the newest log, which has every committed entry that any
// survivor has (Raft paper, section 5.4.1). It names none while a log cannot be compared.
func recoveryAdvice(self message.NodeInfo, answers []Answer) string {
	survivors := []message.NodeInfo{self}
	var unknown []string
	for _, a := range answers {
		switch hasData := len(a.Info.Members) > 0; {
		case a.Err != nil || hasData && a.Info.LastTerm == 0:
			unknown = append(unknown, a.Address)
		case hasData:
			survivors = append(survivors, a.Info)
		}
	}
	const advice = "stop all nodes and recover "
	if len(unknown) > 0 {
		return fmt.Sprintf("%sthe node with the newest log; to learn which that is, start %s with --peers", advice, strings.Join(unknown, " and "))
	}
	newest := slices.MaxFunc(survivors, func(a, b message.NodeInfo) int {
		return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex), cmp.Compare(b.ID, a.ID))
	})
	return fmt.Sprintf("%s%s, which has the newest log (term %d, entry %d)", advice, newest.ID, newest.LastTerm, newest.LastIndex)
}
