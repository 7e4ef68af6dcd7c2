package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// dialCluster returns a client of a cluster in virtual time. It knows only n1.
func dialCluster(t *testing.T, c *clustertest.Cluster, name string, options ...client.Option) *client.Client {
	t.Helper()
	return dialNodes(t, c, name, []string{"n1:8101"}, options...)
}

func dialNodes(t *testing.T, c *clustertest.Cluster, name string, endpoints []string, options ...client.Option) *client.Client {
	t.Helper()
	transport := &http.Transport{MaxIdleConnsPerHost: 64, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.Network().Host(name).Dial(ctx, addr)
	}}
	made, err := client.New(endpoints, append([]client.Option{client.WithHTTPClient(&http.Client{Transport: transport}), client.WithTimeout(30 * time.Second)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = made.Close()
		transport.CloseIdleConnections()
	})
	return made
}

// TestCountsOnceUnderFaults adds while leaders crash, are isolated and transfer leadership, and
// while connections break. Every addition must be acknowledged and counted once, and a watch must
// yield every change.
func TestCountsOnceUnderFaults(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const additions = 300
		workers := need.ByTier[int64](2, 6)
		plain := dialCluster(t, c, "plain")
		coalesced := dialCluster(t, c, "coalesced", client.WithCoalescing(10*time.Millisecond))
		watcher := dialCluster(t, c, "watcher")

		watching, stop := context.WithCancel(t.Context())
		var watches sync.WaitGroup
		groups := []string{"plain", "coalesced"}
		follows := func(events iter.Seq2[client.Event, error], groups ...string) {
			watches.Go(func() {
				if err := follow(events, workers*additions, groups...); err != nil {
					t.Errorf("the watch of %v: %v", groups, err)
				}
			})
		}
		for _, group := range groups {
			follows(watcher.Watch(watching, group), group)
		}
		follows(watcher.WatchGroups(watching, []client.Selection{{Group: groups[0]}, {Group: groups[1]}}), groups...)

		var adding sync.WaitGroup
		for group, from := range map[string]*client.Client{"plain": plain, "coalesced": coalesced} {
			for worker := range uint64(workers) {
				adding.Go(func() {
					random := rand.New(rand.NewPCG(worker, 0))
					for range additions {
						if _, err := from.Counter(group, "n").Add(t.Context(), 1); err != nil {
							t.Errorf("%s: %v", group, err)
							return
						}
						time.Sleep(upTo(random, 40*time.Millisecond)) // virtual: spreads the work over the faults
					}
				})
			}
		}
		over := make(chan struct{})
		go func() { adding.Wait(); close(over) }()
		go breakConnections(c, over, "plain", "coalesced", "watcher")
		faults := torment(t, c, over)
		adding.Wait()

		for _, group := range groups {
			if value, err := plain.Counter(group, "n").Get(t.Context()); err != nil || value != workers*additions {
				t.Errorf("%s is %d after %d additions: %v", group, value, workers*additions, err)
			}
		}
		// The watches end after the last change. One that misses a change ends after this
		// time.
		giveUp := time.AfterFunc(time.Minute, stop)
		watches.Wait()
		giveUp.Stop()
		stop()
		t.Logf("%d faults", faults)
	})
}

// TestUnreachableLeaderDelaysOneCall: the client reaches only the followers, which keep naming the
// leader. The client returns to the leader once it is reachable.
func TestUnreachableLeaderDelaysOneCall(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		likes := dialCluster(t, c, "client").Counter("room", "likes")
		leader := c.WaitLeader()
		addFor := func(duration time.Duration) (slow int) {
			for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(time.Second) { // virtual
				start := time.Now()
				if _, err := likes.Add(t.Context(), 1); err != nil {
					t.Fatal(err)
				}
				if time.Since(start) > time.Second {
					slow++
				}
			}
			return slow
		}
		addFor(time.Second)
		c.Network().Cut("client", leader.ID)
		if slow := addFor(time.Minute); slow != 1 {
			t.Errorf("%d calls have waited for the leader", slow)
		}

		c.Heal()
		addFor(time.Minute)
		for _, follower := range c.Others(leader) {
			c.Network().Cut("client", follower.ID)
		}
		if slow := addFor(time.Second); slow != 0 {
			t.Error("the client has not returned to the leader")
		}
	})
}

func upTo(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit)))
}

// torment injects one fault after the other until the context ends, and then heals them.
func torment(t *testing.T, c *clustertest.Cluster, over <-chan struct{}) (faults int) {
	random := rand.New(rand.NewPCG(1, 1))
	for {
		select {
		case <-over:
			return faults
		case <-time.After(upTo(random, 400*time.Millisecond)):
		}
		faults++
		leader := c.WaitLeader()
		switch random.IntN(4) {
		case 0:
			leader.Crash()
			c.WaitLeader()
			leader.Start()
		case 1:
			c.Isolate(leader)
			c.WaitLeader(c.Others(leader)...)
			c.Heal()
		case 2:
			follower := c.Others(leader)[0]
			follower.Crash()
			time.Sleep(100 * time.Millisecond)
			follower.Start()
		case 3:
			if err := leader.Close(); err != nil {
				t.Logf("a clean stop: %v", err)
			}
			leader.Start()
		}
	}
}

// breakConnections delays requests and replies and breaks connections meanwhile. Then the change
// may have been made, and the client does not know.
func breakConnections(c *clustertest.Cluster, over <-chan struct{}, clients ...string) {
	network, nodes, random := c.Network(), c.Nodes(), rand.New(rand.NewPCG(1, 2))
	for _, name := range clients {
		for _, n := range nodes {
			network.Delay(name, n.ID, 10*time.Millisecond)
			network.Delay(n.ID, name, 10*time.Millisecond)
		}
	}
	for {
		select {
		case <-over:
			return
		case <-time.After(upTo(random, 60*time.Millisecond)):
			network.Reset(clients[random.IntN(len(clients))], nodes[random.IntN(len(nodes))].ID)
		}
	}
}

// follow checks the events of the counter n of groups: each change must start with the value of
// the previous one. It returns when all counters have their final value.
func follow(events iter.Seq2[client.Event, error], final int64, groups ...string) error {
	values := make(map[string]int64)
	for e, err := range events {
		value, begun := values[e.Group]
		switch {
		case err != nil:
			return fmt.Errorf("at %v: %w", values, err)
		case e.Reset != nil && begun:
			return fmt.Errorf("a reset of %s at %d, though nodes keep far more", e.Group, value)
		case e.Reset != nil:
			values[e.Group] = 0
			for _, one := range e.Reset.Counters {
				values[e.Group] = one.Value
			}
		case !begun || e.Value != value+e.Delta:
			return fmt.Errorf("in %s %d follows %d by %d", e.Group, e.Value, value, e.Delta)
		default:
			values[e.Group] = e.Value
		}
		if !slices.ContainsFunc(groups, func(group string) bool { return values[group] != final }) {
			return nil
		}
	}
	return fmt.Errorf("the watch has ended at %v", values)
}

// TestClusterIsLearned checks that a client with one configured node continues after the node has
// left.
func TestClusterIsLearned(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		made := dialCluster(t, c, "one")
		if _, err := made.Cluster(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.Node("n1").Crash()
		if value, err := made.Counter("g", "k").Add(t.Context(), 1); err != nil || value != 1 {
			t.Errorf("%d, %v", value, err)
		}
	})
}

// A node waits for a leader longer than an attempt lasts. It must answer before the client gives up,
// or the outcome of every change would be unknown.
func TestWithoutAMajorityTheErrorIsDefinite(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.Node("n2").Crash()
		c.Node("n3").Crash()
		c.WaitFor("n1 to know no leader", func() bool { return c.Node("n1").LeaderID() == "" })
		calls := dialCluster(t, c, "client", client.WithoutDiscovery(), client.WithTimeout(4*time.Second))
		ctx, cancel := context.WithTimeout(t.Context(), client.DefaultTimeout)
		defer cancel()
		if _, err := calls.Counter("room", "likes").Add(ctx, 1); !errors.Is(err, counter.NoLeader) {
			t.Errorf("%v, want no_leader", err)
		}
		ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := calls.Backup(ctx, io.Discard); !errors.Is(err, counter.NoLeader) {
			t.Errorf("backup: %v, want no_leader", err)
		}
	})
}

// A removed node that still runs reports the members of an earlier time. The client must not forget
// those that have joined since.
func TestRemovedNodeDoesNotHideNewMembers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		made := dialCluster(t, c, "client")
		learn := func() {
			if _, err := made.Cluster(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second) // virtual: the client asks the new members
		}
		remove := func(id string) {
			c.WaitFor("the removal of "+id, func() bool { return c.WaitLeader().RemoveMember(id).OK() })
		}
		c.WaitFor("n2 to lead", func() bool { return c.WaitLeader().TransferLeadership("n2").OK() })
		learn()
		remove("n1")
		for _, id := range []string{"n4", "n5", "n6"} {
			joiner := c.Add(id)
			joiner.Configure(func(config *server.Config) { config.Join = []string{"n2:9101"} })
			joiner.Start()
			c.WaitFor(id+" to vote", func() bool { m, _ := c.WaitLeader().Member(id); return m.Voter })
			learn()
		}
		c.WaitFor("n6 to lead", func() bool { return c.WaitLeader().TransferLeadership("n6").OK() })
		learn()
		for _, id := range []string{"n2", "n3"} {
			remove(id)
			c.Node(id).Crash()
		}
		learn()

		c.Node("n6").Crash() // n1 follows it in the client's list
		for range 3 {
			if _, err := made.Get(t.Context(), "room"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // virtual: the client asks for the members
		}
	})
}

// A client that only watches makes no calls, but must still learn of new members.
func TestWatchOutlivesTheFirstMembers(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		events := dialCluster(t, c, "client").Watch(ctx, "room")
		var watching sync.WaitGroup
		defer watching.Wait()
		watching.Go(func() {
			if err := follow(events, 1, "room"); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(time.Minute) // virtual: the watch begins

		n2 := c.Add("n2")
		n2.Configure(func(config *server.Config) { config.Join = []string{"n1:9101"} })
		n2.Start()
		time.Sleep(time.Minute) // virtual: n2 joins, and the client learns of it
		c.WaitFor("the removal of n1", func() bool { return n2.RemoveMember("n1").OK() })
		c.Node("n1").Crash()
		if reply := n2.Increase("room", "n", 1); !reply.OK() {
			t.Error(reply)
		}
	})
}
