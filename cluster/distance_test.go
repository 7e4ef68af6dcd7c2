package cluster_test

import (
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// distantTrailingLogs is how many entries a distant node can miss without needing a snapshot.
const distantTrailingLogs = 8

// regions are four machines with mutual TLS, all equally far apart. The first three are the initial
// members.
type regions struct {
	*pods
	total int64 // of the acknowledged increases
}

// inRegions runs a scenario at the longest round trip for the default timeouts, and at the longest
// for the timeouts of the manual. The nodes have not started.
func inRegions(t *testing.T, scenario func(r *regions)) {
	for _, roundTrip := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond} {
		options := clustertest.Options{Stopped: true, TLS: true, Configure: func(config *server.Config) {
			config.TrailingLogs = distantTrailingLogs
			if roundTrip > 100*time.Millisecond {
				config.HeartbeatTimeout, config.ElectionTimeout = 10*roundTrip, 10*roundTrip
				config.LeaderLeaseTimeout = config.HeartbeatTimeout * 6 / 7
			}
		}}
		t.Run(roundTrip.String(), func(t *testing.T) {
			clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
				c.Add("n4")
				for _, from := range c.Nodes() {
					for _, to := range c.Nodes() {
						c.Delay(from, to, roundTrip/2)
					}
				}
				scenario(&regions{pods: &pods{Cluster: c, t: t, all: c.Nodes()}})
			})
		})
	}
}

func TestEverythingWorksAtADistance(t *testing.T) {
	need.Slow(t)
	inRegions(t, func(r *regions) {
		r.bootstrap()
		r.transferToEach()
		r.failOver()
		r.restartEach()
		r.catchUp(false)
		r.catchUp(true)

		added := r.all[3]
		added.Configure(func(config *server.Config) { config.Join = []string{podAddr(0)} })
		added.Start()
		r.wantMembers(4, 4)
		r.count()
		if reply := r.follower().RemoveMember(added.ID); !reply.OK() {
			r.t.Fatalf("removal: %v", reply)
		}
		added.Crash()
		r.wantMembers(3, 3)
		r.count()
	})
}

func TestPeersWorkAtADistance(t *testing.T) {
	need.Slow(t)
	inRegions(t, func(r *regions) {
		r.replicas = 3
		r.configure(func(_ int, config *server.Config) {
			config.InitialCluster, config.Voters = nil, 3
			for i := range r.replicas {
				config.Peers = append(config.Peers, podAddr(i))
			}
		})
		r.bootstrap()

		replaced := r.follower()
		replaced.Wipe()
		replaced.Start()
		r.wantMembers(3, 3)
		r.count()

		r.replicas = 4
		r.all[3].Start()
		r.wantMembers(4, 3)
		r.count()

		r.replicas = 3
		r.lose(r.all[3])
		r.restartEach()
		r.wantMembers(3, 3)
	})
}

func (r *regions) follower() *clustertest.Node { return r.Others(r.WaitLeader())[0] }

// lose ends a node without closing its connections, as when its site fails.
func (r *regions) lose(n *clustertest.Node) {
	r.Isolate(n)
	n.Crash()
}

// count changes and reads the counter on each running node.
func (r *regions) count() {
	r.t.Helper()
	r.WaitLeader()
	for _, n := range r.Running() {
		mustIncrease(r.t, n, 1)
		r.total++
		if reply := n.Read(group); reply.Counters[key] != r.total {
			r.t.Fatalf("%s reads %v, want %d", n.ID, reply, r.total)
		}
	}
}

func (r *regions) bootstrap() {
	r.start(r.all[:3]...)
	r.wantMembers(3, 3)
	r.count()
}

func (r *regions) transferToEach() {
	for _, n := range r.Running() {
		if reply := r.follower().TransferLeadership(n.ID); !reply.OK() {
			r.t.Fatalf("transfer to %s: %v", n.ID, reply)
		}
		if leader := r.WaitLeader(); leader != n {
			r.t.Fatalf("%s leads after a transfer to %s", leader.ID, n.ID)
		}
		r.count()
	}
}

func (r *regions) failOver() {
	old := r.WaitLeader()
	r.lose(old)
	r.count()
	r.Heal()
	old.Start()
	r.waitReady(old)
	r.count()
}

func (r *regions) restartEach() {
	for _, n := range r.Running() {
		if err := n.Close(); err != nil {
			r.t.Fatalf("stopping %s: %v", n.ID, err)
		}
		for _, other := range r.Running() {
			if other.LeaderID() == n.ID {
				r.t.Fatalf("%s has stopped, and %s still follows it", n.ID, other.ID)
			}
		}
		n.Start()
		r.waitReady(n)
		r.count()
	}
}

func (r *regions) catchUp(bySnapshot bool) {
	late := r.follower()
	late.Crash()
	for range distantTrailingLogs {
		r.count()
	}
	if bySnapshot {
		for _, n := range r.Running() {
			if err := n.Process().Cluster().Raft().Snapshot().Error(); err != nil {
				r.t.Fatal(err)
			}
		}
	}
	late.Start()
	r.waitReady(late)
	r.count()
	index := late.Process().Cluster().Raft().Stats()["last_snapshot_index"]
	if (index != "0") != bySnapshot {
		r.t.Fatalf("%s has a snapshot at index %s; want one: %v", late.ID, index, bySnapshot)
	}
}

// The shutdown timeout does not grow with the heartbeat timeout, nor does the patience of a supervisor.
func TestLeaderWithLongTimeoutsStopsSoon(t *testing.T) {
	options := clustertest.Options{Configure: func(config *server.Config) {
		config.HeartbeatTimeout, config.ElectionTimeout = 10*time.Second, 10*time.Second
	}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		began := time.Now()
		err := leader.Close()
		if took := time.Since(began); err != nil || took > 3*time.Second {
			t.Errorf("stopping took %v: %v", took, err)
		}
	})
}
