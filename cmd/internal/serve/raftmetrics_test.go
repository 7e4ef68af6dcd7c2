package serve

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"tally/internal/testkit/metrictest"
)

// TestRaftMetricNames: Prometheus has rules for names, which "promtool check metrics" applies.
func TestRaftMetricNames(t *testing.T) {
	registry := prometheus.NewRegistry()
	m := newRaftMetrics(registry)
	label := func(name, value string) []metrics.Label { return []metrics.Label{{Name: name, Value: value}} }
	m.IncrCounter([]string{"raft", "apply"}, 2)
	m.IncrCounter([]string{"raft", "apply"}, 1)
	m.SetGauge([]string{"raft", "leader", "dispatchNumLogs"}, 7)
	m.SetGauge([]string{"raft", "leader", "dispatchNumLogs"}, 5)
	m.SetGaugeWithLabels([]string{"raft", "net", "getRPCType"}, 6, label("rpcType", "RequestVote"))
	m.IncrCounterWithLabels([]string{"raft", "replication", "appendEntries", "logs"}, 3, label("peer_id", "n2"))
	m.IncrCounterWithLabels([]string{"raft", "replication", "appendEntries", "logs"}, 4, label("peer_id", "n3"))
	m.SetGauge([]string{"raft", "odd-name", "a.b"}, 1)

	want := `# HELP raft_apply_total Raft library: raft.apply.
# TYPE raft_apply_total counter
raft_apply_total 3
# HELP raft_leader_dispatch_num_logs Raft library: raft.leader.dispatchNumLogs.
# TYPE raft_leader_dispatch_num_logs gauge
raft_leader_dispatch_num_logs 5
# HELP raft_net_get_rpc_type Raft library: raft.net.getRPCType.
# TYPE raft_net_get_rpc_type gauge
raft_net_get_rpc_type{rpc_type="RequestVote"} 6
# HELP raft_odd_name_a_b Raft library: raft.odd-name.a.b.
# TYPE raft_odd_name_a_b gauge
raft_odd_name_a_b 1
# HELP raft_replication_append_entries_logs_total Raft library: raft.replication.appendEntries.logs.
# TYPE raft_replication_append_entries_logs_total counter
raft_replication_append_entries_logs_total{peer_id="n2"} 3
raft_replication_append_entries_logs_total{peer_id="n3"} 4
`
	reply := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(reply, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if got := reply.Body.String(); got != want {
		t.Errorf("/metrics is\n%s\nwant\n%s", got, want)
	}
}

// TestRaftMetricsLoseNoSample when several goroutines use a new metric at once.
func TestRaftMetricsLoseNoSample(t *testing.T) {
	registry := prometheus.NewRegistry()
	m := newRaftMetrics(registry)
	var goroutines sync.WaitGroup
	for range 8 {
		goroutines.Go(func() {
			for range 100 {
				m.AddSample([]string{"raft", "fsm", "applyBatchNum"}, 3)
			}
		})
	}
	goroutines.Wait()

	families, err := registry.Gather()
	if err != nil || len(families) != 1 {
		t.Fatalf("gathered %d metrics, %v", len(families), err)
	}
	got := families[0].GetMetric()[0].GetHistogram()
	if families[0].GetName() != "raft_fsm_apply_batch_num" || got.GetSampleCount() != 800 || got.GetSampleSum() != 2400 {
		t.Errorf("%s has %d samples that add up to %v, want 800 and 2400", families[0].GetName(), got.GetSampleCount(), got.GetSampleSum())
	}
}

func TestRemovedMemberLeavesNoRaftMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		m := newRaftMetrics(registry)
		go m.followMembers(t.Context(), func() ([]string, bool) { return []string{"n2"}, true })
		m.IncrCounter([]string{"raft", "apply"}, 1)
		for round := 1.0; round <= 2; round++ { // a late call reports the member again
			for _, id := range []string{"n2", "removed"} {
				m.IncrCounterWithLabels([]string{"raft", "logs"}, 1, []metrics.Label{{Name: "peer_id", Value: id}})
			}
			before := metrictest.All(t, registry)
			time.Sleep(membersInterval)
			synctest.Wait()
			after := metrictest.All(t, registry)
			if len(before) != 3 || len(after) != 2 || metrictest.Sum(t, registry, "raft_logs_total") != round {
				t.Errorf("got %v, and then %v", before, after)
			}
		}
	})
}

// BenchmarkRaftMetrics measures one value. Each write of the log reports about 30.
func BenchmarkRaftMetrics(b *testing.B) {
	m := newRaftMetrics(prometheus.NewRegistry())
	key := []string{"raft", "replication", "appendEntries", "rpc"}
	labels := []metrics.Label{{Name: "peer_id", Value: "n2"}}
	b.ReportAllocs()
	for b.Loop() {
		m.AddSampleWithLabels(key, 1.5, labels)
	}
}
