package cluster

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
)

// memberMetrics describe the other members, as this node saw them at the last exchange.
type memberMetrics struct {
	reachable, behind, diverged *prometheus.GaugeVec // by member

	// Only observe uses these.
	members []string          // IDs of the members that have metrics
	applied map[string]uint64 // last applied index of each member that has answered
}

func newMemberMetrics() *memberMetrics {
	gauge := func(name, help string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, []string{"member"})
	}
	return &memberMetrics{
		reachable: gauge("tally_cluster_member_reachable", "1 if the member answered this node's last status request, 0 if not."),
		behind:    gauge("tally_cluster_member_behind_entries", "Log entries that this node knows to be committed and the member has not applied. Missing until the member has answered."),
		diverged:  gauge("tally_cluster_member_diverged", "1 if the member's data differs from this node's at the same log index, which must never happen."),
		applied:   map[string]uint64{},
	}
}

func (m *memberMetrics) gauges() []*prometheus.GaugeVec {
	return []*prometheus.GaugeVec{m.reachable, m.behind, m.diverged}
}

// observe updates the metrics with the answers of the other members. self must be this node's
// status from before the requests, or the members would appear to lag.
func (m *memberMetrics) observe(self nodeInfo, answers map[string]nodeInfo) {
	for _, id := range m.members {
		if !slices.Contains(self.Members, id) {
			delete(m.applied, id)
			for _, gauge := range m.gauges() {
				gauge.DeleteLabelValues(id)
			}
		}
	}
	m.members = slices.DeleteFunc(slices.Clone(self.Members), func(id string) bool { return id == self.ID })
	for _, id := range m.members {
		answer, answered := answers[id]
		m.reachable.WithLabelValues(id).Set(oneIf(answered))
		if answered {
			m.applied[id] = answer.AppliedIndex
			m.diverged.WithLabelValues(id).Set(oneIf(diverged(self, answer)))
		}
		if applied, known := m.applied[id]; known {
			m.behind.WithLabelValues(id).Set(float64(self.CommitIndex - min(applied, self.CommitIndex)))
		}
	}
}

// diverged reports whether two nodes have different data at the same index.
func diverged(a, b nodeInfo) bool {
	return slices.ContainsFunc(a.hashes(), func(x counter.StateHash) bool {
		return slices.ContainsFunc(b.hashes(), func(y counter.StateHash) bool { return x.Index == y.Index && x.Hash != y.Hash })
	})
}
