package cluster

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
	"tally/cluster/internal/writes"
	"tally/counter"
)

// metrics are the metrics of one node. docs/reference/metrics.md lists them.
type metrics struct {
	writes.Metrics // Applied, Failed and Replayed are children of proposals
	proposals      *prometheus.CounterVec
	leaderships    prometheus.Counter
	limited        *prometheus.CounterVec

	// These describe the other members, as this node saw them at the last exchange.
	reachable, behind, diverged *prometheus.GaugeVec // by member

	// Only observe uses these.
	members   []string          // IDs of the members that have metrics
	appliedBy map[string]uint64 // last applied index of each member that has answered
}

func newMetrics() *metrics {
	gauge := func(name, help string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, []string{"member"})
	}
	m := &metrics{
		proposals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tally_cluster_proposals_total",
			Help: "Commands this node proposed as the leader, by what became of them.",
		}, []string{"outcome"}),
		leaderships: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tally_cluster_leaderships_total",
			Help: "Terms that this node has opened as the leader.",
		}),
		limited: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tally_cluster_rate_limited_total",
			Help: "Calls that this node refused because of a user's call limit, by what the limit counts. Mutations and reads are refused by the leader, stale reads where they arrive.",
		}, []string{"limit"}),
		reachable: gauge("tally_cluster_member_reachable", "1 if the member answered this node's last status request, 0 if not."),
		behind:    gauge("tally_cluster_member_behind_entries", "Log entries that this node knows to be committed and the member has not applied. Missing until the member has answered."),
		diverged:  gauge("tally_cluster_member_diverged", "1 if the member's data differs from this node's at the same log index, which must never happen."),
		appliedBy: map[string]uint64{},
	}
	m.CommitSeconds = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name:    "tally_cluster_commit_seconds",
		Help:    "From the proposal of a command to its result, on the leader.",
		Buckets: []float64{.0005, .001, .002, .004, .008, .016, .032, .064, .128, .25, .5, 1, 2, 5},
	})
	m.StateFull = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "tally_cluster_state_full_total",
		Help: "Changes that this node refused as the leader because they would add counters and there is no room (--state-bytes-max).",
	})
	m.Applied, m.Failed, m.Replayed = m.proposals.WithLabelValues("applied"), m.proposals.WithLabelValues("failed"), m.proposals.WithLabelValues("replayed")
	return m
}

// register registers the metrics, including gauges that read the state of n.
func (m *metrics) register(n *Node, registerer prometheus.Registerer) error {
	collectors := []prometheus.Collector{m.proposals, m.CommitSeconds, m.leaderships, m.limited, m.StateFull, m.reachable, m.behind, m.diverged}
	for _, gauge := range []struct {
		name, help string
		value      func() float64
	}{
		{"tally_cluster_leader", "1 while this node leads.", func() float64 { return oneIf(n.raft.Leads()) }},
		{"tally_cluster_candidate", "1 while this node is a candidate.", func() float64 { return oneIf(n.raft.Role() == counter.RoleCandidate) }},
		{"tally_cluster_term", "The current Raft term.", func() float64 { return float64(n.raft.CurrentTerm()) }},
		{"tally_cluster_last_index", "The last index of the log.", func() float64 { return float64(n.raft.LastIndex()) }},
		{"tally_cluster_commit_index", "The last index known to be committed.", func() float64 { return float64(n.raft.CommitIndex()) }},
		{"tally_cluster_members", "Members of the Raft configuration.", func() float64 { return float64(len(n.raft.Servers())) }},
		{"tally_cluster_proposals_waiting", "Commands that wait for the log.", func() float64 { return float64(n.proposer.Unanswered.Load()) }},
		{"tally_cluster_clock_skew_seconds", "How far this node's wall clock is ahead of the median of the voters'.", func() float64 { return n.clock.OwnSkew().Seconds() }},
		{"tally_cluster_log_time_ahead_seconds", "How far log time is ahead of the median of the voters' clocks. It is behind while there are no changes.",
			func() float64 { return float64(n.machine.TimeMs()-n.clock.AgreedMs()) / 1000 }},
		{"tally_cluster_disk_reserve_bytes", "The setting --disk-reserve-bytes, for tally_storage_free_bytes.", func() float64 { return float64(n.config.DiskReserveBytes) }},
		{"tally_cluster_state_max_bytes", "The setting --state-bytes-max, for tally_fsm_bytes. 0 is no limit.", func() float64 { return float64(n.config.StateBytesMax) }},
		{"tally_cluster_ready", "1 while GET /readyz succeeds.", func() float64 { return oneIf(n.IsReady()) }},
		{"tally_cluster_caught_up", "1 while this node can serve linearizable reads.", func() float64 { return oneIf(n.caughtUp.Load()) }},
	} {
		collectors = append(collectors, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: gauge.name, Help: gauge.help}, gauge.value))
	}
	for _, collector := range collectors {
		if err := registerer.Register(collector); err != nil {
			return err
		}
	}
	return nil
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

// observe updates the metrics with the answers of the other members.
func (m *metrics) observe(view status.View) {
	self := view.Self
	for _, id := range m.members {
		if !slices.Contains(self.Members, id) {
			delete(m.appliedBy, id)
			for _, gauge := range []*prometheus.GaugeVec{m.reachable, m.behind, m.diverged} {
				gauge.DeleteLabelValues(id)
			}
		}
	}
	m.members = slices.DeleteFunc(slices.Clone(self.Members), func(id string) bool { return id == self.ID })
	for _, id := range m.members {
		answer, answered := view.Answers[id]
		m.reachable.WithLabelValues(id).Set(oneIf(answered))
		if answered {
			m.appliedBy[id] = answer.AppliedIndex
			m.diverged.WithLabelValues(id).Set(oneIf(diverged(self, answer)))
		}
		if applied, known := m.appliedBy[id]; known {
			m.behind.WithLabelValues(id).Set(float64(self.CommitIndex - min(applied, self.CommitIndex)))
		}
	}
}

// diverged reports whether two nodes have different data at the same index.
func diverged(a, b message.NodeInfo) bool {
	return slices.ContainsFunc(a.Hashes(), func(x counter.StateHash) bool {
		return slices.ContainsFunc(b.Hashes(), func(y counter.StateHash) bool { return x.Index == y.Index && x.Hash != y.Hash })
	})
}
