package cluster

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
	"tally/cluster/internal/writes"
	"tally/counter"
	"tally/internal/monitoring/metric"
)

// metrics are the metrics of one node. docs/reference/metrics.md lists them.
type metrics struct {
	*metric.Set
	writes.Metrics // Applied, Failed and Replayed are children of proposals
	proposals      *prometheus.CounterVec
	leaderships    prometheus.Counter
	stepDowns      prometheus.Counter
	handovers      *prometheus.CounterVec
	conflicts      prometheus.Counter
	limited        *prometheus.CounterVec

	// These describe the other members, as this node saw them at the last exchange.
	reachable, behind, diverged, roundTrip *prometheus.GaugeVec // by member

	// Only observe uses these.
	members   []string          // IDs of the members that have metrics
	appliedBy map[string]uint64 // last applied index of each member that has answered
}

func newMetrics() *metrics {
	set := new(metric.Set)
	m := &metrics{
		Set:         set,
		proposals:   set.Counters("tally_cluster_proposals_total", "Commands that this node has proposed as the leader, by outcome.", "outcome"),
		leaderships: set.Counter("tally_cluster_leaderships_total", "Terms that this node has begun as the leader."),
		stepDowns:   set.Counter("tally_cluster_step_downs_total", "Leaderships that this node has lost without a transfer."),
		handovers:   set.Counters("tally_cluster_handovers_total", "Automatic leadership transfers that this node has begun, by reason.", "reason"),
		conflicts:   set.Counter("tally_cluster_transaction_conflicts_total", "Runs of Redis transactions that had to be repeated, because the data that they had read had changed."),
		limited:     set.Counters("tally_cluster_rate_limited_total", "Calls that this node refused because of a user's rate limit. Writes (mutations) and reads are refused by the leader, and stale reads by the node that receives them.", "limit"),
		reachable:   set.Gauges("tally_cluster_member_reachable", "1 if the member answered this node's last status request, 0 if not.", "member"),
		behind:      set.Gauges("tally_cluster_member_behind_entries", "Log entries that this node knows to be committed and the member has not applied. Missing until the member has answered.", "member"),
		diverged:    set.Gauges("tally_cluster_member_diverged", "1 if the member's data differs from this node's at the same log index, which must never happen.", "member"),
		roundTrip:   set.Gauges("tally_cluster_member_round_trip_seconds", "Round-trip time to the member, measured as the fastest of the recent status requests. Missing while the member does not answer.", "member"),
		appliedBy:   map[string]uint64{},
	}
	m.CommitSeconds = set.Histograms("tally_cluster_commit_seconds", "Time from the proposal of a command to its result, measured on the leader.", []float64{.0005, .001, .002, .004, .008, .016, .032, .064, .128, .25, .5, 1, 2, 5}).WithLabelValues()
	m.StateFull = set.Counter("tally_cluster_state_full_total", "Writes that this node, as the leader, refused with state_full, because there was no room for more data (--state-bytes-max or --prefix-bytes-max).")
	m.Applied, m.Failed, m.Replayed = m.proposals.WithLabelValues("applied"), m.proposals.WithLabelValues("failed"), m.proposals.WithLabelValues("replayed")
	return m
}

// register registers the metrics, including gauges that read the state of n.
func (m *metrics) register(n *Node, registerer prometheus.Registerer) error {
	m.GaugeFunc("tally_cluster_leader", "1 while this node is the leader.", func() float64 { return metric.OneIf(n.raft.Leads()) })
	m.GaugeFunc("tally_cluster_candidate", "1 while this node is a candidate.", func() float64 { return metric.OneIf(n.raft.Role() == counter.RoleCandidate) })
	m.GaugeFunc("tally_cluster_term", "The current Raft term.", func() float64 { return float64(n.raft.CurrentTerm()) })
	m.GaugeFunc("tally_cluster_last_index", "The last index of the log.", func() float64 { return float64(n.raft.LastIndex()) })
	m.GaugeFunc("tally_cluster_commit_index", "The last index known to be committed.", func() float64 { return float64(n.raft.CommitIndex()) })
	m.GaugeFunc("tally_cluster_members", "Members of the Raft configuration.", func() float64 { return float64(len(n.raft.Servers())) })
	m.GaugeFunc("tally_cluster_voters", "Members that have a vote.", func() float64 { return float64(len(n.raft.Voters())) })
	m.GaugeFunc("tally_cluster_peers_mismatch", "1 while this node's --peers or --voters differ from the members, or from their settings.", func() float64 { return metric.OneIf(n.peersMismatch() != "") })
	m.GaugeFunc("tally_cluster_proposals_waiting", "Commands that are waiting to be committed to the log.", func() float64 { return float64(n.proposer.Unanswered.Load()) })
	m.GaugeFunc("tally_cluster_expiry_backlog_seconds", "Time since the expiry of the oldest counter, hold, contribution or ID that has not been removed yet.", func() float64 { return n.expiryBacklog().Seconds() })
	m.GaugeFunc("tally_cluster_clock_skew_seconds", "How far this node's wall clock is ahead of the median of the voters' clocks.", func() float64 { return n.clock.OwnSkew().Seconds() })
	m.GaugeFunc("tally_cluster_log_time_ahead_seconds", "How far log time is ahead of the median of the voters' clocks. Log time falls behind while there are no writes.",
		func() float64 { return float64(n.machine.TimeMs()-n.clock.AgreedMs()) / 1000 })
	m.GaugeFunc("tally_cluster_disk_reserve_bytes", "The setting --disk-reserve-bytes, to compare with tally_storage_free_bytes.", func() float64 { return float64(n.config.DiskReserveBytes) })
	m.GaugeFunc("tally_cluster_state_max_bytes", "The setting --state-bytes-max, to compare with tally_fsm_bytes. 0 means no limit.", func() float64 { return float64(n.config.StateBytesMax) })
	m.GaugeFunc("tally_cluster_fullest_quota_ratio", "The share of its memory quota that the fullest prefix uses. At 1 or more, the prefix is full.", n.fullestQuota)
	m.GaugeFunc("tally_cluster_reload_failed", "1 while this node cannot use a file that has changed, and keeps using its old content.", func() float64 { return metric.OneIf(n.reloadFailed()) })
	m.GaugeFunc("tally_cluster_ready", "1 while GET /readyz succeeds.", func() float64 { return metric.OneIf(n.IsReady()) })
	for _, condition := range status.Conditions {
		m.LabeledGaugeFunc("tally_cluster_condition", "1 for the current condition of this node, and 0 for the others.",
			prometheus.Labels{"condition": string(condition)}, func() float64 { return metric.OneIf(n.condition().Condition == condition) })
	}
	m.GaugeFunc("tally_cluster_caught_up", "1 while this node can serve linearizable reads.", func() float64 { return metric.OneIf(n.caughtUp.Load()) })
	m.GaugeFunc("tally_cluster_lagging", "1 while the log keeps arriving more than a second late at this node.", func() float64 { return metric.OneIf(n.lag.Lasts()) })
	return m.Register(registerer)
}

// observe updates the metrics with the answers of the other members.
func (m *metrics) observe(view status.View, table *status.Members) {
	self := view.Self
	for _, id := range m.members {
		if !slices.Contains(self.Members, id) {
			delete(m.appliedBy, id)
			for _, gauge := range []*prometheus.GaugeVec{m.reachable, m.behind, m.diverged, m.roundTrip} {
				gauge.DeleteLabelValues(id)
			}
		}
	}
	m.members = slices.DeleteFunc(slices.Clone(self.Members), func(id string) bool { return id == self.ID })
	for _, id := range m.members {
		answer, answered := view.Answers[id]
		m.reachable.WithLabelValues(id).Set(metric.OneIf(answered))
		if answered {
			m.appliedBy[id] = answer.AppliedIndex
			m.diverged.WithLabelValues(id).Set(metric.OneIf(diverged(self, answer)))
		}
		if roundTrip, known := table.RoundTrip(id); known {
			m.roundTrip.WithLabelValues(id).Set(roundTrip.Seconds())
		} else {
			m.roundTrip.DeleteLabelValues(id)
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
