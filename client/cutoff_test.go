package client_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/internal/testkit/clustertest"
)

// subscriptions returns each way to get the next changes of use:a, as a sequence of events.
func subscriptions(ctx context.Context, c *client.Client, options ...client.WatchOption) []iter.Seq2[client.Event, error] {
	return []iter.Seq2[client.Event, error]{
		c.Watch(ctx, "use:a", options...),
		c.WatchGroups(ctx, []client.Selection{{Group: "use:a"}, {Group: "use:b"}}, options...),
		c.WatchPrefix(ctx, "use:", options...),
		func(yield func(client.Event, error) bool) {
			for page, err := range c.Changes(ctx, "use:", options...) {
				if err != nil {
					yield(client.Event{}, err)
				}
				for _, e := range page.Events {
					yield(e, nil)
				}
			}
		},
	}
}

// Each node is cut off in turn, so each subscription loses its node at least once. Clients still
// reach that node.
func TestSubscriptionsLeaveANodeThatIsCutOff(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c.WaitLeader()
		all := subscriptions(ctx, dialCluster(t, c, "consumer"))
		sums := make([]atomic.Int64, len(all))
		for i, events := range all {
			running.Go(func() {
				for e, err := range events {
					if err != nil && !errors.Is(err, context.Canceled) {
						t.Error(err)
					}
					sums[i].Add(e.Delta)
				}
			})
		}
		for round, node := range c.Nodes() {
			time.Sleep(3 * time.Second)
			c.Isolate(node)
			limit := time.After(10 * time.Second)
			if r := c.WaitLeader(c.Others(node)...).Increase("use:a", "n", 1); !r.OK() {
				t.Fatal(r)
			}
			<-limit
			for i := range sums {
				if got := sums[i].Load(); got != int64(round+1) {
					t.Fatalf("without %s, subscription %d has %d of %d changes", node.ID, i, got, round+1)
				}
			}
			c.Heal()
			c.WaitAgree()
		}
	})
}

func TestSubscriptionsSayWhenTheyStall(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c.WaitLeader()
		var reports atomic.Int64
		all := subscriptions(ctx, dialCluster(t, c, "consumer", client.WithTimeout(10*time.Second)), client.WhenStalled(func(reason error) {
			reports.Add(1)
			if !strings.Contains(reason.Error(), "lost contact") {
				t.Error(reason)
			}
		}))
		for _, events := range all {
			running.Go(func() {
				for _, err := range events {
					if err != nil && ctx.Err() == nil {
						t.Errorf("a watch has ended: %v", err)
					}
				}
			})
		}
		for outages := 1; outages <= 2; outages++ {
			time.Sleep(15 * time.Second)
			c.Isolate(c.Node("n1"))
			c.Isolate(c.Node("n2"))
			time.Sleep(30 * time.Second)
			if got := reports.Load(); got != int64(outages*len(all)) {
				t.Errorf("%d reports after %d outages", got, outages)
			}
			c.Heal()
		}
	})
}
