package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tally/counter"
)

// DifferentClusters says which two endpoints belong to different clusters, or returns "". A node
// that has lost its disk may have started a cluster of its own.
func DifferentClusters(views []View) string {
	var first View
	for _, view := range views {
		switch id := view.Cluster.ClusterID; {
		case id == "": // no cluster yet
		case first.Cluster.ClusterID == "":
			first = view
		case id != first.Cluster.ClusterID:
			return fmt.Sprintf("%s and %s belong to different clusters", first.Endpoint, view.Endpoint)
		}
	}
	return ""
}

// CompareClusters is the next step after DifferentClusters.
const CompareClusters = "find out which one has your data by running this for each: tally status --endpoints ADDRESS"

// clusters reports the first node that serves no clients because of another cluster, which also explains
// why the endpoints belong to different clusters. Otherwise it reports two clusters that may both serve.
func (j *judge) clusters() {
	for _, view := range slices.Concat([]View{{Cluster: j.Cluster}}, j.Views) {
		if code := otherClusterCode(view.Cluster); code != "" {
			text, next, _ := strings.Cut(view.Cluster.NotReady, "; ")
			j.critical(code, fmt.Sprintf("%s, so its own cluster %.8s is stopped", text, view.Cluster.ClusterID), next)
			return
		}
	}
	for id, report := range j.reports {
		if other := report.Symptoms.OtherCluster; other != "" {
			j.critical("different_clusters", id+" has found that "+other,
				"find out which cluster has your data, and then stop the nodes of the other one, or correct the addresses in the settings")
			return
		}
	}
	if text := DifferentClusters(j.Views); text != "" {
		j.critical("different_clusters", text, CompareClusters)
	}
}

// IsStopped reports whether the node that has answered serves no clients until an operator acts, even if
// its cluster has a leader.
func IsStopped(cluster counter.Cluster) bool { return otherClusterCode(cluster) != "" }

// otherClusterCode returns the code of the finding for a node that serves no clients because of another
// cluster, or "".
func otherClusterCode(cluster counter.Cluster) string {
	switch cluster.Reason {
	case counter.ReasonOldCluster:
		return "restore_refused"
	case counter.ReasonReplaced:
		return "cluster_replaced"
	}
	return ""
}

// tooOld returns the reason of a node that refuses the version of another, or "". It says what to do, and
// explains why members do not answer.
func (j *judge) tooOld() string {
	for _, view := range slices.Concat([]View{{Cluster: j.Cluster}}, j.Views) {
		if view.Cluster.Reason == counter.ReasonTooOld {
			return view.Cluster.NotReady
		}
	}
	return ""
}

// members judges the quorum, and then each member.
func (j *judge) members() {
	cluster := j.Cluster
	if IsStopped(cluster) {
		return // advice to start or repair the members of this cluster would be wrong
	}
	unlinked := j.links()
	hasQuorum := j.figures.Answering >= j.figures.quorum()
	var silent, cutOff []counter.Member
	for _, m := range cluster.Members {
		switch {
		case m.Reachable:
		case hasQuorum && slices.Contains(unlinked, m.ID):
		case j.answersClients(m):
			cutOff = append(cutOff, m)
		default:
			silent = append(silent, m)
		}
	}
	switch {
	case !slices.ContainsFunc(cluster.Members, func(m counter.Member) bool { return m.ID == cluster.Node }):
		// The members refuse a removed node, so its view says nothing about them.
		j.critical("not_a_member", cluster.Node+" has answered, but is not a member of the cluster", "pass the address of a member in --endpoints")
		return
	case !hasQuorum:
		j.noQuorum(silent, cutOff)
	case cluster.Leader == nil && !j.missesOnlyTheLeader():
		j.critical("no_leader", "there is no leader, so writes wait or fail", "run the command again in a few seconds; if the election does not end, read the logs of the nodes")
	}
	if hasQuorum && len(silent) > 0 {
		j.warning("member_unreachable", "no answer from "+ids(silent), j.downOrCutOff(silent))
	}
	if hasQuorum && len(cutOff) > 0 {
		j.warning("member_cut_off", fmt.Sprintf("cut off: clients reach %s, but %s does not", ids(cutOff), cluster.Node), cmp.Or(j.tooOld(), checkNetwork(cutOff)))
	}
	if hasQuorum && j.figures.Voters == 2 {
		j.notice("two_voters", "there are only two voters, so the cluster stops if either fails", `add a third with "tally serve --join", or promote a non-voter with "tally join"`)
	}
	for _, m := range cluster.Members {
		if m.Reachable {
			j.member(m)
		}
	}
	for id, report := range j.reports {
		if mismatch := report.Symptoms.PeersMismatch; mismatch != "" {
			j.notice("peers_differ", id+" disagrees about the peers: "+mismatch, "give all nodes the same --peers and --voters, and start every node that --peers lists")
			break // the other nodes report the same difference
		}
	}
	for id, report := range j.reports {
		if addresses := report.Symptoms.UnknownAddresses; addresses != "" {
			j.notice("unknown_address", "the settings of "+id+" name "+addresses+", where the cluster has no member",
				"start or add the missing node; if it is gone for good, set join to the addresses of the present members on all nodes, and restart them one at a time")
			break // the other nodes usually have the same settings
		}
	}
}

// answersClients reports whether a client has reached the member.
func (j *judge) answersClients(m counter.Member) bool {
	return slices.ContainsFunc(j.Views, func(v View) bool {
		return v.Cluster.Node == m.ID && v.Cluster.ClusterID == j.Cluster.ClusterID
	})
}

// noQuorum blames no member, because the node that has answered may be the one that is cut off.
func (j *judge) noQuorum(silent, cutOff []counter.Member) {
	node := j.Cluster.Node
	text := fmt.Sprintf("%s has no quorum: it reaches only %d of %d voters", node, j.figures.Answering, j.figures.Voters)
	if len(silent) == 0 {
		j.critical("no_quorum", text+", although clients can reach all nodes", cmp.Or(j.tooOld(), checkNetwork(cutOff)))
		return
	}
	j.critical("no_quorum", fmt.Sprintf("%s, so either it is cut off, or other nodes are down", text), cmp.Or(j.tooOld(), j.downOrCutOff(silent)))
}

// downOrCutOff returns the next step for members that do not answer.
func (j *judge) downOrCutOff(silent []counter.Member) string {
	next := "if " + strings.ReplaceAll(ids(silent), ", ", " or ") + " is not running, read its log and start it"
	if j.Asked >= len(j.Cluster.Members) {
		return next + "; otherwise check whether it hangs or is paused, and check its network"
	}
	var urls []string
	for _, m := range j.Cluster.Members {
		if m.URL != "" {
			urls = append(urls, m.URL)
		}
	}
	return next + "; to tell whether a node is only cut off, ask all nodes: tally status --endpoints " + strings.Join(urls, ",")
}

func checkNetwork(members []counter.Member) string {
	var addresses []string
	for _, m := range members {
		addresses = append(addresses, m.PeerAddr)
	}
	return "check the network, the firewall and the certificates between the nodes, at " + strings.Join(addresses, " and ")
}

// member judges a member that answers.
func (j *judge) member(m counter.Member) {
	behind := j.figures.Behind(m)
	text, next := fmt.Sprintf("%s is %d Raft log entries behind", m.ID, behind), "if it does not catch up, compare its disk, CPU and network with those of the others"
	symptoms := j.Reports[m.ID].Symptoms
	if refusesForLag(symptoms) {
		text = fmt.Sprintf("%s is behind the leader, and so refuses %.0f requests per second", m.ID, symptoms.OverloadRate)
		next = "check its link to the leader, and its disk; meanwhile read from other nodes, or with consistency=stale"
	}
	switch reason := symptoms.NotReady; {
	case behind > j.limits.CriticalLag:
		j.critical("member_behind", text, next)
	case behind > j.limits.WarnLag || refusesForLag(symptoms):
		j.warning("member_behind", text, next)
	case reason != "" && j.Cluster.Leader != nil && symptoms.DiskStallSeconds == 0:
		j.warning("member_not_ready", m.ID+" is not ready: "+reason, "see its log, and "+m.URL+"/readyz?verbose")
	}
	// Only a notice, because an operator may have restarted it.
	if restarts := symptoms.Restarts; restarts > 0 {
		j.notice("member_restarts", fmt.Sprintf("%s has restarted at least %d times in 30 minutes", m.ID, restarts),
			"unless you have restarted it, read its log, and check whether it was killed for running out of memory")
	}
	if m.ReloadFailed {
		j.warning("reload_failed", m.ID+" could not reload its configuration or credentials", "correct the file that its log names, and reload the node again")
	}
}

// data compares the state hashes.
func (j *judge) data() {
	members := j.Cluster.Members
	diverged := slices.DeleteFunc(slices.Clone(members), func(m counter.Member) bool {
		return !slices.ContainsFunc(members, func(other counter.Member) bool { return differ(m.StateHash, other.StateHash) })
	})
	if len(diverged) > 0 {
		j.critical("data_differs", "replicas have different data at the same Raft log index: "+ids(diverged), "stop the cluster, keep the data directories, and report this as a bug")
	}
}

// differ reports whether two hashes show different data at the same index.
func differ(a, b *counter.StateHash) bool {
	return a != nil && b != nil && a.Index == b.Index && a.Hash != b.Hash
}

func ids(members []counter.Member) string {
	var list []string
	for _, m := range members {
		list = append(list, m.ID)
	}
	return strings.Join(list, ", ")
}
