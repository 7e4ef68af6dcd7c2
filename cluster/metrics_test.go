package cluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"tally/fsm"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/metrictest"
	"tally/server"
)

// metricsByNode has the metrics of each node, by ID.
type metricsByNode map[string]*prometheus.Registry

func (m metricsByNode) add(config *server.Config) {
	m[config.NodeID] = prometheus.NewRegistry()
	config.Metrics = m[config.NodeID]
}

// forgetful is a state machine that ignores all changes.
type forgetful struct{ *fsm.Machine }

func (f forgetful) ApplyBatch(entries []*raft.Log) []any {
	ignored := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		ignored[i] = &raft.Log{Index: entry.Index, Term: entry.Term, Type: raft.LogConfiguration}
	}
	return f.Machine.ApplyBatch(ignored)
}

func TestMemberMetrics(t *testing.T) {
	registries := metricsByNode{}
	clustertest.Run(t, clustertest.Options{Configure: registries.add}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		others := c.Others(leader)
		metrics := func() map[string]float64 { return metrictest.All(t, registries[leader.ID]) }
		reachable, behind, diverged := "tally_cluster_member_reachable ", "tally_cluster_member_behind_entries ", "tally_cluster_member_diverged "

		c.WaitFor("both members to be up to date", func() bool {
			m := metrics()
			return !slices.ContainsFunc(others, func(n *clustertest.Node) bool {
				lag, known := m[behind+n.ID]
				return m[reachable+n.ID] != 1 || !known || lag != 0 || m[diverged+n.ID] != 0
			})
		})
		if m := metrics(); len(others) != 2 || m["tally_cluster_ready"] != 1 {
			t.Errorf("the leader is not ready: %v", m)
		}

		away := others[0]
		c.Isolate(away)
		const changes = 10
		for range changes {
			mustIncrease(t, leader, 1)
		}
		c.WaitFor("one member to be unreachable and behind", func() bool {
			m := metrics()
			return m[reachable+away.ID] == 0 && m[behind+away.ID] >= changes && m[reachable+others[1].ID] == 1 && m[behind+others[1].ID] == 0
		})
		c.WaitFor("the member that is cut off not to be ready", func() bool {
			return metrictest.Value(t, registries[away.ID], "tally_cluster_ready") == 0
		})
		c.Heal()
		c.WaitFor("the member to catch up", func() bool { m := metrics(); return m[reachable+away.ID] == 1 && m[behind+away.ID] == 0 })

		if reply := leader.RemoveMember(away.ID); !reply.OK() {
			t.Fatal(reply)
		}
		c.WaitFor("the metrics of the removed member to end", func() bool { _, found := metrics()[reachable+away.ID]; return !found })
	})
}

func TestDivergedMemberIsInTheMetrics(t *testing.T) {
	registries := metricsByNode{}
	options := clustertest.Options{
		Configure: registries.add,
		Observe: func(id string, machine *fsm.Machine, _ func() bool) raft.FSM {
			if id == "n3" {
				return forgetful{machine}
			}
			return machine
		},
	}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		mustIncrease(t, c.Node("n1"), 1)
		diverged := func(id string) float64 {
			return metrictest.All(t, registries["n1"])["tally_cluster_member_diverged "+id]
		}
		c.WaitFor("n1 to notice that the data of n3 differs", func() bool { return diverged("n3") == 1 })
		if diverged("n2") != 0 {
			t.Error("the data of n2 seems to differ")
		}
	})
}

// Log time never goes back, so it is ahead after clocks were wrong.
func TestLogTimeAheadIsInTheMetrics(t *testing.T) {
	registries := metricsByNode{}
	clustertest.Run(t, clustertest.Options{Stopped: true, Configure: registries.add}, func(t *testing.T, c *clustertest.Cluster) {
		startWithLogTimeAhead(t, c)
		for _, n := range c.Nodes() {
			ahead := time.Duration(metrictest.Value(t, registries[n.ID], "tally_cluster_log_time_ahead_seconds") * float64(time.Second))
			if want := time.Until(time.UnixMilli(n.Machine().TimeMs())); want < 59*time.Minute || (ahead-want).Abs() > time.Second {
				t.Errorf("%s: log time is %v ahead, and the metric says %v", n.ID, want, ahead)
			}
		}
	})
}
