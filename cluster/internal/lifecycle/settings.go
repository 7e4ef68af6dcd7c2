package lifecycle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/counter"
)

// checkSettings compares the addresses in the settings of a node that has data with its cluster. It returns
// an error if the node must exit. Other differences leave it serving, because one node's typing error must
// not stop the others.
func (d *decision) checkSettings() error {
	d.findUnknownAddresses()
	if d.Peers != nil {
		d.checkPeers()
	}
	if unknown := d.unknownInitialMembers(); unknown != "" {
		d.become(Member, counter.ReasonSettings, fmt.Sprintf("the initial cluster names %s, never a member of the cluster that %s has data of; "+
			"to add a node, start it with an empty data directory and --join %s", unknown, d.ID, d.PeerAddr))
	}
	return d.checkNewAddresses()
}

// checkNewAddresses keeps a cluster's only member from starting if its settings have gained an address of
// another cluster. It is probably a trial or a copy that should have been emptied before it joins. A
// replacement begins with the settings of the old cluster, so an outdated address does not hold it up.
func (d *decision) checkNewAddresses() error {
	isReplacement := d.hasPlaceholder() && len(d.next.Record.Replaces) > 0
	if gained := without(d.listed(), d.next.Record.Accepted...); len(gained) > 0 && d.isOnlyMember() && !isReplacement {
		if a, found := find(d.Hellos, func(a Answer) bool { return slices.Contains(gained, a.Address) && d.isUnrelated(a) }); found {
			return fmt.Errorf(`%s has data of cluster %s, but its settings name %s at %s, which belongs to cluster %s; first find out which one has the real data; `+
				`if %[1]s has, correct --join, --initial-cluster or --peers, or stop %[3]s; otherwise run %[6]s for %[1]s`,
				d.ID, Short(d.ClusterID), a.Hello.NodeID, a.Address, Short(a.Hello.ClusterID), d.setAsideCommand())
		}
		if !d.hasAsked(gained) {
			d.become(Checking, counter.ReasonChecking, d.ID+" is checking that its settings name no other cluster; try again in a few seconds")
			return nil
		}
	}
	d.next.Record.Accepted = d.listed()
	return nil
}

// isUnrelated reports whether an answer comes from another cluster that this one does not replace. Of two
// siblings, one stops anyway.
func (d *decision) isUnrelated(a Answer) bool {
	return d.isForeign(a.Hello) && !d.next.Replaces(a.Hello.ClusterID) && d.compareSibling(a.Hello) == 0
}

// hasAsked reports whether the round is complete, and has covered these addresses.
func (d *decision) hasAsked(addresses []string) bool {
	return d.Complete && len(without(addresses, slices.Concat(d.Asked.Hello, d.Reachable, []string{d.PeerAddr})...)) == 0
}

// unexplained returns the addresses in the settings that are not known to lead to a member.
func (d *decision) unexplained() []string {
	known := slices.Concat(d.otherMembers(), d.Reachable)
	for _, alias := range d.next.aliases {
		if slices.ContainsFunc(d.Servers, func(s raft.Server) bool { return string(s.ID) == alias.ID }) {
			known = append(known, alias.PeerAddr)
		}
	}
	return without(d.listed(), known...)
}

// findUnknownAddresses updates State.UnknownAddresses. It asks at each address first, because the settings
// may have another name for a member than the one that the member advertises. With --peers, the members
// compare their lists themselves.
func (d *decision) findUnknownAddresses() {
	for _, a := range d.Hellos {
		if a.Hello.ClusterID == d.ClusterID && slices.Contains(d.unexplained(), a.Address) {
			others := slices.DeleteFunc(slices.Clone(d.next.aliases), func(m message.InitialMember) bool { return m.PeerAddr == a.Address })
			d.next.aliases = append(others, message.InitialMember{ID: a.Hello.NodeID, PeerAddr: a.Address})
		}
	}
	if unknown := d.unexplained(); d.Peers == nil && d.hasAsked(unknown) {
		d.next.UnknownAddresses = strings.Join(unknown, ", ")
	}
}

// checkPeers makes the node unready if another cluster runs at the addresses of the voters in --peers. A silent
// address keeps its last answer.
func (d *decision) checkPeers() {
	watched := without(d.Peers.UnknownVoters(d.Servers), d.PeerAddr)
	var foreign []string
	for _, address := range watched {
		a, answered := find(d.Hellos, func(a Answer) bool { return a.Address == address && a.Err == nil && a.Hello.PeerAddr == address })
		if answered && d.isUnrelated(a) || !answered && slices.Contains(d.next.Record.Foreign, address) {
			foreign = append(foreign, address)
		}
	}
	d.next.Record.Foreign, d.next.looked = foreign, d.next.looked || d.hasAsked(watched)
	// With a majority of the listed voters as its members, no second cluster with this list can be ready.
	if len(foreign) > 0 && 2*len(watched) >= d.Peers.Voters {
		d.become(Member, counter.ReasonSettings, fmt.Sprintf("another cluster than that of %s runs at %s; %s", d.ID, strings.Join(foreign, " and "), splitAdvice))
	}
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
