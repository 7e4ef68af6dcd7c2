package lifecycle

import (
	"slices"

	"tally/cluster/internal/message"
	"tally/fsm"
	"tally/internal/replication/peer"
)

// lineageMax bounds each list of a lineage, which members send to each other every second.
const lineageMax = 64

// Short returns the beginning of a cluster ID, which is all that the folders of "tally set-aside" show.
func Short(clusterID string) string { return clusterID[:min(8, len(clusterID))] }

// FirstRecord returns the record with which a process begins. stored is nil if the node has none. former
// has the clusters whose data was set aside in its directory. They count only until the node has its
// cluster, because an operator who goes back to that data leaves the later clusters there.
//
// joining and restoredAlone are what 0.23.0 has stored in place of a record. If that release has restored the
// node, its present settings count as those of the restore, unless these named no other node.
func FirstRecord(f Facts, stored *Record, former []string, joining, restoredAlone bool) Record {
	d := decision{f, State{Record: Record{Joining: joining}}}
	if stored != nil {
		d.next.Record = *stored
	} else if f.isRestored() && !d.isNewlyRestored() && !restoredAlone {
		d.next.Record.Lineage.Named = f.listed()
	}
	if record := &d.next.Record; d.isNewlyRestored() || f.Peers != nil && f.Peers.Restores && !f.hasData() {
		record.Lineage = merge(record.Lineage, message.Lineage{Proven: former})
	} else if stored == nil || !f.hasData() {
		record.Former = former
	}
	return d.next.Record
}

// Restored returns the record of a node that is restored from a backup of the cluster source.
func Restored(source string) Record { return Record{Lineage: message.Lineage{Source: Short(source)}} }

// Recovered returns the record of a node that is recovered from its own data. It replaces its previous
// cluster, and all that this one has replaced.
func Recovered(source string, previous Record) Record {
	proven := slices.Concat([]string{Short(source)}, previous.Lineage.Proven, previous.Lineage.Found)
	return Record{Lineage: merge(Restored(source).Lineage, message.Lineage{Proven: proven})}
}

// merge adds what another member knows. The lists only grow, so the members agree in the end.
func merge(a, b message.Lineage) message.Lineage {
	add := func(list, more []string) []string {
		more = without(more, list...)
		return union(list, more[:min(len(more), max(0, lineageMax-len(list)))]...)
	}
	return message.Lineage{
		Source: max(a.Source, b.Source), Proven: add(a.Proven, b.Proven), Found: add(a.Found, b.Found),
		Named: add(a.Named, b.Named), Answered: add(a.Answered, b.Answered),
	}
}

// learnLineage lets each named address stand for the first cluster that answers there, and for no later one. An
// empty node does not count, because it may still join an earlier restore.
func (d *decision) learnLineage() {
	if !d.isRestored() {
		return
	}
	lineage := &d.next.Record.Lineage
	for _, a := range slices.Concat(d.Hellos, d.Calls) {
		var news message.Lineage
		if a.Info.Lineage != nil {
			news = *a.Info.Lineage
		} else if evidence := d.next.evidence(a); evidence == peer.EvidenceNamed {
			news = message.Lineage{Found: []string{Short(a.Hello.ClusterID)}, Answered: []string{a.Address}}
		} else if a.Err == nil && slices.Contains(lineage.Named, a.Address) && (evidence > 0 || a.Hello.ClusterID == d.ClusterID) {
			news.Answered = []string{a.Address}
		}
		*lineage = merge(*lineage, news)
	}
	members := slices.DeleteFunc(d.otherMembers(), func(address string) bool { return !slices.Contains(lineage.Named, address) })
	// A machine may also move here from an unrelated cluster, which must keep serving.
	former := slices.DeleteFunc(slices.Clone(d.next.Record.Former), func(cluster string) bool {
		return cluster != lineage.Source && !slices.Contains(lineage.Named, d.PeerAddr)
	})
	*lineage = merge(*lineage, message.Lineage{Answered: members, Proven: former})
}

// evidence keeps law 2. It says why this cluster was meant to replace that of another node, or returns 0.
//
// A named address alone is not enough, because it may have passed to a stranger. So the other cluster must
// also be the source of this one's data, or have a member at this node's address. If it has an older log, it is
// enough that it knows this address. Until a node has joined this one, it is also enough that it was restored
// too: that is a second restore on the same day, while later it would be a stranger.
func (s *State) evidence(other Answer) peer.Evidence {
	lineage, cluster := &s.Record.Lineage, Short(other.Hello.ClusterID)
	isNamed := slices.Contains(lineage.Named, other.Address) && !slices.Contains(lineage.Answered, other.Address)
	index := other.Hello.Claim.Index
	isRelated := cluster == lineage.Source || other.Contact == Calls || index < s.index && (other.Contact == Asks || s.isAlone && index >= fsm.LogStartInterval)
	switch {
	case s.index < fsm.LogStartInterval || cluster == "" || other.Hello.ClusterID == s.clusterID:
		return 0
	case slices.Contains(lineage.Proven, cluster):
		return peer.EvidenceProven
	case slices.Contains(lineage.Found, cluster) || isNamed && isRelated:
		return peer.EvidenceNamed
	}
	return 0
}

// Claim returns what this node tells a node of another cluster, which has called it or has answered it.
func (s *State) Claim(other Answer) peer.Claim {
	claim := peer.Claim{Index: s.index}
	if evidence := s.evidence(other); s.claims && evidence > 0 {
		claim.Evidence, claim.Target = evidence, fsm.ClusterTag(other.Hello.ClusterID)
	}
	return claim
}

// yields reports whether this node's cluster must stop for a claim. If both clusters have evidence, the
// better evidence wins, because clocks can be wrong. Then the later restore wins, which has the higher index.
func (s *State) yields(own peer.Evidence, other peer.Claim) bool {
	isMeant := other.Evidence > 0 && other.Target == fsm.ClusterTag(s.clusterID)
	return isMeant && (other.Evidence > own || other.Evidence == own && other.Index > s.index)
}
