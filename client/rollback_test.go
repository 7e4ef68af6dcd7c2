package client_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

// copyVolumes returns a function that restarts all nodes with the data that they have now.
func copyVolumes(c *clustertest.Cluster) (rollBack func()) {
	c.WaitAgree()
	copies := map[*clustertest.Node]*memdisk.Disk{}
	for _, n := range c.Nodes() {
		copies[n] = n.Disk().Copy()
	}
	return func() {
		for _, n := range c.Nodes() {
			n.Crash()
		}
		for _, n := range c.Nodes() {
			n.PutBack(copies[n])
			n.Start()
		}
		c.WaitLeader()
	}
}

func increase(t *testing.T, c *clustertest.Cluster, times int) {
	t.Helper()
	for range times {
		if r := c.WaitLeader().Increase("use:a", "n", 1); !r.OK() {
			t.Fatal(r)
		}
	}
	c.WaitAgree()
}

// firstEvent returns the first event that has a cursor.
func firstEvent(events iter.Seq2[client.Event, error]) (client.Event, error) {
	for e, err := range events {
		if err != nil || e.Cursor != "" {
			return e, err
		}
	}
	return client.Event{}, errors.New("the watch has ended")
}

func firstPage(pages iter.Seq2[client.ChangePage, error]) (client.ChangePage, error) {
	for page, err := range pages {
		return page, err
	}
	return client.ChangePage{}, errors.New("the feed has ended")
}

// Consumers use the cursor of a change as its ID, so it must not depend on when they read the change.
func TestAChangeKeepsItsCursorAfterAnElection(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		calls := dialCluster(t, c, "consumer")
		start, err := firstPage(calls.Changes(t.Context(), "use:", client.FromNow()))
		must(err)
		cursors := func(count int) (found []string) {
			for page, err := range calls.Changes(t.Context(), "use:", client.From(start.Cursor)) {
				must(err)
				for _, e := range page.Events {
					found = append(found, e.Cursor)
				}
				if len(found) >= count {
					break
				}
			}
			return found
		}
		_, err = calls.Increase(t.Context(), "use:a", map[string]int64{"x": 1, "y": 1})
		must(err)
		before := cursors(2)
		c.WaitLeader().Restart()
		increase(t, c, 1)

		if after := cursors(3); len(after) != 3 || !slices.Equal(after[:2], before) {
			t.Errorf("the cursors were %q, and are %q", before, after)
		}
	})
}

// The log still has the position in the cursor, but not the batch of which the consumer has a part.
func TestCursorInsideALostBatch(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		calls := dialCluster(t, c, "consumer")
		increase(t, c, 1)
		start, err := firstPage(calls.Changes(t.Context(), "use:", client.FromNow()))
		must(err)
		rollBack := copyVolumes(c)
		_, err = calls.Increase(t.Context(), "use:a", map[string]int64{"x": 1, "y": 1})
		must(err)
		lost, err := firstPage(calls.Changes(t.Context(), "use:", client.From(start.Cursor)))
		must(err)
		rollBack()
		increase(t, c, 3)

		inside := lost.Events[0].Cursor
		if page, err := firstPage(calls.Changes(t.Context(), "use:", client.From(inside))); !errors.Is(err, counter.PositionTooOld) {
			t.Errorf("the cursor %s gets %v, %v", inside, page, err)
		}
	})
}

// The new log has passed the cursors when they are used again. The lost changes are of the term of the
// copy, or of a term that the new log has too.
func TestStoredCursorsAfterARollback(t *testing.T) {
	for _, elections := range []int{0, 1} {
		t.Run(fmt.Sprint(elections, " elections"), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				calls, groups := dialCluster(t, c, "consumer"), []client.Selection{{Group: "use:a"}}
				cursors := func() (ofPrefix, ofGroups string) {
					page, pageErr := firstPage(calls.Changes(ctx, "use:", client.FromNow()))
					e, err := firstEvent(calls.WatchGroups(ctx, groups))
					must(errors.Join(pageErr, err))
					return page.Cursor, e.Cursor
				}
				increase(t, c, 2)
				kept, keptOfGroups := cursors()
				rollBack := copyVolumes(c)
				for range elections {
					c.WaitLeader().Restart()
				}
				increase(t, c, 1)
				lost, lostOfGroups := cursors()
				rollBack()
				increase(t, c, 10)

				if page, err := firstPage(calls.Changes(ctx, "use:", client.From(lost))); !errors.Is(err, counter.PositionTooOld) {
					t.Errorf("a lost cursor gets %v, %v", page, err)
				}
				if page, err := firstPage(calls.Changes(ctx, "use:", client.From(kept))); err != nil || len(page.Events) != 10 {
					t.Errorf("a cursor from before the copy gets %v, %v", page, err)
				}
				for name, test := range map[string]struct {
					events iter.Seq2[client.Event, error]
					reset  bool
				}{
					"group, lost":  {calls.Watch(ctx, "use:a", client.From(lost)), true},
					"group, kept":  {calls.Watch(ctx, "use:a", client.From(kept)), false},
					"prefix, lost": {calls.WatchPrefix(ctx, "use:", client.From(lost)), true},
					"groups, lost": {calls.WatchGroups(ctx, groups, client.From(lostOfGroups)), true},
					"groups, kept": {calls.WatchGroups(ctx, groups, client.From(keptOfGroups)), false},
				} {
					if e, err := firstEvent(test.events); err != nil || (e.Reset != nil) != test.reset || !test.reset && e.Value != 3 {
						t.Errorf("%s: got %+v, %v", name, e, err)
					}
				}
			})
		})
	}
}

// Before level 6 a cursor has no epoch, so the consumer must believe the first refusal.
func TestRunningConsumerAfterARollback(t *testing.T) {
	for _, level := range []fsm.Level{5, fsm.HighestLevel} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			options := clustertest.Options{Configure: func(c *server.Config) { c.HighestLevel = level }}
			clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				increase(t, c, 1)
				rollBack, ended := copyVolumes(c), make(chan error)
				increase(t, c, 20)
				calls := dialCluster(t, c, "consumer")
				go func() {
					for _, err := range calls.Changes(ctx, "use:", client.After(0)) {
						if err != nil {
							ended <- err
						}
					}
				}()
				time.Sleep(time.Second)
				rollBack()
				time.Sleep(5 * time.Second)
				increase(t, c, 30)
				if err := <-ended; !errors.Is(err, counter.PositionTooOld) {
					t.Error(err)
				}
			})
		})
	}
}

func TestFromNowIsNeverInThePast(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		leader := c.WaitLeader()
		late := c.Others(leader)[0]
		calls := dialNodes(t, c, "consumer", []string{late.ID + ":8101"}, client.WithoutDiscovery())
		for name, first := range map[string]func() (client.Event, error){
			"group":  func() (client.Event, error) { return firstEvent(calls.Watch(ctx, "use:a", client.FromNow())) },
			"prefix": func() (client.Event, error) { return firstEvent(calls.WatchPrefix(ctx, "use:", client.FromNow())) },
		} {
			c.WaitAgree()
			c.Isolate(late)
			leader.Set("use:a", "n", 1)
			time.AfterFunc(time.Second, c.Heal)
			time.AfterFunc(10*time.Second, func() { leader.Set("use:a", "n", 2) })
			if e, err := first(); err != nil || e.Value != 2 {
				t.Errorf("%s: got %+v, %v", name, e, err)
			}
		}
	})
}
