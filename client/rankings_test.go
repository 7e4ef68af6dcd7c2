package client_test

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/clustertest"
)

// got returns a function that returns the result of a call, or ends the test if the call has failed.
func got[T any](result T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
}

func wantEqual[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestKeep(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, cluster *clustertest.Cluster) {
		c, ctx := dialCluster(t, cluster, "client"), t.Context()
		for _, step := range []struct {
			value, highest, lowest int64
		}{{5, 5, 5}, {7, 7, 5}, {3, 7, 3}} {
			values := map[string]int64{"a": step.value}
			high := got(c.Contribute(ctx, "high", "ann", values, client.KeepHighest()))(t).Outcomes[0]
			wantEqual(t, high.Contributions[0].Value, step.highest)
			wantEqual(t, high.Changed, step.value == step.highest)
			low := got(c.Set(ctx, "low", values, client.KeepLowest()))(t).Outcomes[0]
			wantEqual(t, low.Counters[0].Value, step.lowest)
			wantEqual(t, low.Changed, step.value == step.lowest)
		}
		if _, err := c.Batch(ctx, []counter.Operation{{Kind: counter.Delete, Group: "g", All: true}}, client.KeepLowest()); !errors.Is(err, counter.InvalidRequest) {
			t.Errorf("the option of a batch: got %v", err)
		}
	})
}

func TestContributions(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c, ctx := dialCluster(t, cluster, "client"), t.Context()
		for _, name := range []string{"ann", "..", "a/b?c=%41 é+#"} { // of the user and of a counter
			group, one := "poll/"+name, map[string]int64{name: 1}
			if _, err := c.Contribute(ctx, group, name, one, client.Existing()); !errors.Is(err, counter.CounterNotFound) {
				t.Errorf("got %v", err)
			}
			first := got(c.Contribute(ctx, group, name, one))(t)
			got(c.Contribute(ctx, group, name, one))(t)
			gift := got(c.IncreaseContribution(ctx, group, name, map[string]int64{name: math.MaxInt64 - 1}))(t)
			wantEqual(t, gift.Outcomes[0].Contributions, []counter.Contribution{{Key: name, Value: math.MaxInt64, Counter: math.MaxInt64, Contributors: 1}})
			wantEqual(t, got(c.Contributors(ctx, group, name, counter.RankQuery{Around: name}))(t).Entries, []counter.RankEntry{{ID: name, Value: math.MaxInt64, Rank: 1}})
			for e, err := range c.Watch(ctx, group, client.After(first.Revision-1)) {
				wantEqual(t, got(e, err)(t).Contributor, name)
				break
			}

			at := time.Now().Add(time.Hour).UnixMilli()
			vote := got(c.Contribute(ctx, group, name, map[string]int64{"no": 5},
				client.Exclusive(name, "no"), client.Max(2), client.Clamp(), client.Expire(counter.Expiry{Rule: counter.ExpireAt, Ms: at})))(t)
			want := []counter.Contribution{{Key: "no", Value: 2, Counter: 2, Contributors: 1, ExpiresMs: at}, {Key: name}}
			wantEqual(t, vote.Outcomes[0].Contributions, want)
			wantEqual(t, got(c.Contributions(ctx, group, name, "no", "missing"))(t).Contributions, want[:1])

			wantEqual(t, contributionsOf(t, c, name), []client.UserContribution{{Group: group, Contribution: want[0]}})

			got(c.Contribute(ctx, group, "bob", one))(t)
			wantEqual(t, got(c.Withdraw(ctx, group, "bob", name))(t).Outcomes[0].Contributions, want[1:])
			wantEqual(t, got(c.WithdrawAll(ctx, name))(t), 1)
			wantEqual(t, got(c.Counter(group, "no").Get(ctx))(t), 0)
		}
	})
}

func TestListOfKeysNeverWidensARemoval(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, cluster *clustertest.Cluster) {
		c, ctx := dialCluster(t, cluster, "client"), t.Context()
		got(c.Contribute(ctx, "room", "bob", amounts{"coins": 7}))(t)
		got(c.Contribute(ctx, "room", "ann", amounts{"hearts": 3, "likes": -1, "coins": 50}))(t)
		mine := func() []int64 {
			r := got(c.Contributions(ctx, "room", "ann"))(t)
			return []int64{r.Contribution("hearts"), r.Contribution("likes"), r.Contribution("coins"), r.Contribution("missing")}
		}
		for _, keys := range [][]string{nil, {}, {""}, {"hearts", ""}} {
			if withdrawn, err := c.WithdrawAllKeys(ctx, "ann", keys); withdrawn != 0 || err == nil {
				t.Errorf("with the keys %q: %d, %v", keys, withdrawn, err)
			}
		}
		wantEqual(t, mine(), []int64{3, -1, 50, 0})
		wantEqual(t, got(c.WithdrawAllKeys(ctx, "ann", []string{"hearts", "likes"}))(t), 2)
		wantEqual(t, mine(), []int64{0, 0, 50, 0})
	})
}

func TestRankingOfParents(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, cluster *clustertest.Cluster) {
		c, ctx := dialCluster(t, cluster, "client"), t.Context()
		must(c.DeclareRanking(ctx, counter.Ranking{Name: "comments", Prefix: "c/*/", Key: "score"}))
		for i := range int64(20) {
			got(c.Set(ctx, fmt.Sprintf("c/%d/a", i), amounts{"score": i}))(t)
		}
		want := func(i int64) []counter.RankEntry {
			return []counter.RankEntry{{ID: fmt.Sprintf("c/%d/a", i), Value: i, Rank: 1}}
		}
		var calls sync.WaitGroup // concurrent reads share a query, which a wrong prefix must not fail
		for i := range int64(20) {
			calls.Go(func() {
				page, err := c.Ranking(ctx, "comments", counter.RankQuery{Prefix: fmt.Sprintf("c/%d/", i)})
				wantEqual(t, []any{page.Entries, page.Sum == nil, err}, []any{want(i), true, nil})
			})
			calls.Go(func() {
				_, wrong := c.Ranking(ctx, "comments", counter.RankQuery{Prefix: []string{"", "c/1", "c/\n/"}[i%3]})
				_, misplaced := c.Contributors(ctx, "c/1/a", "score", counter.RankQuery{Prefix: "c/1/"})
				wantEqual(t, errors.Is(wrong, counter.InvalidRequest) && errors.Is(misplaced, counter.InvalidRequest), true)
			})
		}
		calls.Wait()
		wantEqual(t, got(c.Query(ctx, client.Part{Ranking: "comments", Prefix: "c/2/"}))(t).Results[0].Page.Entries, want(2))
		for page, err := range c.WatchRanking(ctx, "comments", counter.RankQuery{Prefix: "c/3/"}) {
			if got(page, err)(t).Count == 2 {
				break
			}
			wantEqual(t, page.Entries, want(3))
			got(c.Set(ctx, "c/3/b", amounts{"score": 0}))(t)
		}
	})
}

func contributionsOf(t *testing.T, c *client.Client, user string) (list []client.UserContribution) {
	t.Helper()
	for one, err := range c.ContributionsOf(t.Context(), user) {
		list = append(list, got(one, err)(t))
	}
	return list
}

func TestContributionsOfFollowsTheCursor(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := dialCluster(t, cluster, "client")
		var operations []counter.Operation
		var want []client.UserContribution
		for i := range int64(250) {
			group := fmt.Sprintf("g%03d", i)
			operations = append(operations, counter.Operation{Kind: counter.Contribute, Group: group, Contributor: "ann", Counters: []counter.Counter{{Key: "k", Value: i + 1}}})
			want = append(want, client.UserContribution{Group: group, Key: "k", Value: i + 1, Counter: i + 1, Contributors: 1})
		}
		got(c.Batch(t.Context(), operations))(t)
		wantEqual(t, contributionsOf(t, c, "ann"), want)
		wantEqual(t, len(contributionsOf(t, c, "bob")), 0)
		var errs []error
		for _, err := range c.ContributionsOf(t.Context(), "") {
			errs = append(errs, err)
		}
		if len(errs) != 1 || !errors.Is(errs[0], counter.InvalidRequest) {
			t.Errorf("without a user: %v", errs)
		}
	})
}

func TestRankings(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c, ctx := dialNodes(t, cluster, "client", []string{"n1:8101", "n2:8101", "n3:8101"}), t.Context()
		ranking := counter.Ranking{Name: "top/?", Prefix: "live:", Key: "n"}
		must(c.DeclareRanking(ctx, ranking))
		all := []counter.RankEntry{{ID: "live:b", Value: math.MaxInt64, Rank: 1}, {ID: "live:a", Value: math.MaxInt64, Rank: 1}, {ID: "live:c", Value: 2, Rank: 3}}
		for _, e := range all {
			must(c.Counter(e.ID, "n").Set(ctx, e.Value))
		}
		page := got(c.Ranking(ctx, ranking.Name, counter.RankQuery{Limit: 2}))(t)
		wantEqual(t, []any{page.Ranking, page.Count, page.Sum.String(), page.Entries, page.More}, []any{ranking, 3, "18446744073709551616", all[:2], true})
		wantEqual(t, got(c.Ranking(ctx, ranking.Name, counter.RankQuery{After: page.Cursor}))(t).Entries, all[2:])
		wantEqual(t, got(c.Rankings(ctx))(t), []counter.RankingStatus{{Ranking: ranking, Ready: true, Count: 3}})

		// The watch continues while each node in turn is down, and ends with the ranking.
		value, end := int64(2), error(nil)
		for page, err := range c.WatchRanking(ctx, ranking.Name, counter.RankQuery{Limit: 1, Ascending: true}) {
			if end = err; err != nil {
				break
			}
			wantEqual(t, page.Entries, []counter.RankEntry{{ID: "live:c", Value: value, Rank: 1}})
			if value == 5 {
				must(c.DeleteRanking(ctx, ranking.Name))
				continue
			}
			node := cluster.Nodes()[value-2]
			node.Crash()
			value = got(c.Counter("live:c", "n").Add(ctx, 1))(t)
			node.Start()
		}
		if !errors.Is(end, counter.RankingNotFound) || value != 5 {
			t.Errorf("the watch ended at %d: %v", value, end)
		}
	})
}

func TestWatchOfRankingNeverGoesBack(t *testing.T) {
	page := func(revision, count int) string {
		return fmt.Sprintf("event: progress\ndata: {}\n\nevent: ranking\ndata: {\"revision\":%d,\"version\":\"v%d\",\"count\":%[2]d,\"entries\":[]}\n\n", revision, count)
	}
	synctest.Test(t, func(t *testing.T) {
		node := &script{steps: steps(refuse(counter.RankingNotReady, nil), stream(page(10, 2)), reset, stream(page(9, 2)+page(9, 1)+page(12, 9)), stream(page(11, 3)), refuse(counter.Forbidden, nil))}
		var counts []int
		for page, err := range virtually(t, node).WatchContributors(t.Context(), "room", "gifts", counter.RankQuery{}) {
			if err == nil {
				counts = append(counts, page.Count)
			} else if !errors.Is(err, counter.Forbidden) {
				t.Error(err)
			}
		}
		wantEqual(t, counts, []int{2, 3})
	})
}

func TestCallsWithoutAKeyAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &script{steps: steps(
			reset, ok(`{}`), ok(`{"name":"top"}`),
			refuse(counter.RankingNotReady, nil), ok(`{"name":"top","count":1,"sum":0,"entries":[]}`),
			ok(`{"withdrawn":0,"next":"a"}`), reset, ok(`{"withdrawn":2,"next":"b"}`), refuse(counter.Forbidden, nil),
		)}
		c := virtually(t, node)
		must(c.DeleteRanking(t.Context(), "top"))
		wantEqual(t, got(c.RankingStale(t.Context(), "top", counter.RankQuery{}))(t).Count, 1)
		if withdrawn, err := c.WithdrawAll(t.Context(), "ann"); withdrawn != 2 || !errors.Is(err, counter.OutcomeUnknown) {
			t.Errorf("got %d, %v", withdrawn, err)
		}
		wantEqual(t, len(node.requests()), len(node.steps))
	})
}

// Without a user, a read would have no contributions. Options that are not sent must not be ignored.
func TestMistakesInContributionsAreNotSent(t *testing.T) {
	node := serve(t, hang)
	c, ctx := dial(t, nil, node), t.Context()
	like := counter.Operation{Kind: counter.Contribute, Group: "g", Contributor: "ann", Counters: []counter.Counter{{Key: "k", Value: 1}}}
	limited := like
	limited.ContributionMax = 1
	var errs [6]error
	_, errs[0] = c.Contributions(ctx, "g", "")
	_, errs[1] = c.WithdrawAll(ctx, "")
	_, errs[2] = c.Batch(ctx, []counter.Operation{like}, client.Existing())
	_, errs[3] = c.Batch(ctx, []counter.Operation{limited})
	_, errs[4] = c.Increase(ctx, "g", map[string]int64{"k": 1}, client.Exclusive("k"))
	_, errs[5] = c.Ranking(ctx, "", counter.RankQuery{})
	for i, err := range errs {
		if !errors.Is(err, counter.InvalidRequest) {
			t.Errorf("call %d: %v", i, err)
		}
	}
	wantEqual(t, len(node.requests()), 0)
}

// A field of an operation that JSON cannot express is refused. Package opjson tests the others.
func TestBatchDropsNoField(t *testing.T) {
	node := serve(t, hang)
	c := dial(t, nil, node)
	for name, change := range map[string]func(*counter.Operation){
		"Whole":   func(o *counter.Operation) { o.Whole, o.Expiry.Rule = true, counter.ExpireNever },
		"Inherit": func(o *counter.Operation) { o.Inherit = true },
	} {
		o := counter.Operation{Kind: counter.Set, Group: "g", Counters: []counter.Counter{{Key: "k", Value: 1}}}
		change(&o)
		_, err := c.Batch(t.Context(), []counter.Operation{o})
		for _, err := range []error{err, c.CheckBatch(t.Context(), []counter.Operation{o})} {
			if !errors.Is(err, counter.InvalidRequest) || !strings.Contains(err.Error(), name) {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
}
