package client_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/clustertest"
)

func TestQuery(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c, ctx := dialCluster(t, cluster, "client"), t.Context()
		must(c.DeclareRanking(ctx, counter.Ranking{Name: "top", Prefix: "live:", Key: "gifts"}))
		got(c.Set(ctx, "live:a/b", map[string]int64{"gifts": math.MaxInt64, "other": 1}))(t)
		got(c.Contribute(ctx, "live:1", "ann", map[string]int64{"gifts": 5}))(t)
		last := got(c.Contribute(ctx, "live:1", "bob", map[string]int64{"gifts": 70}))(t)
		got(c.Ranking(ctx, "top", counter.RankQuery{}))(t) // waits until it is built

		result := got(c.Query(ctx,
			client.Part{Group: "live:a/b", Keys: []string{"gifts"}},
			client.Part{Group: "live:1", User: "ann"},
			client.Part{Group: "live:1", Contributors: "gifts", Limit: 1, Ascending: true},
			client.Part{Group: "live:1", Contributors: "gifts", Limit: 1, Around: "ann"},
			client.Part{Group: "live:1", Contributors: "gifts", Users: []string{"ann", "cy"}},
			client.Part{Ranking: "top", Groups: []string{"live:1"}},
			client.Part{Ranking: "missing"},
		))(t)
		r := result.Results
		wantEqual(t, []any{result.Revision >= last.Revision, r[0].Reading.Revision, result.Changed}, []any{true, result.Revision, []int(nil)})
		wantEqual(t, r[0].Reading.Counters, []counter.Counter{{Key: "gifts", Value: math.MaxInt64}})
		wantEqual(t, r[1].Reading.Contributions, []counter.Contribution{{Key: "gifts", Value: 5, Counter: 75, Contributors: 2}})
		wantEqual(t, r[2].Page.Entries, got(c.Contributors(ctx, "live:1", "gifts", counter.RankQuery{Limit: 1, Ascending: true}))(t).Entries)
		for _, one := range r[3:5] {
			wantEqual(t, one.Page.Entries, []counter.RankEntry{{ID: "ann", Value: 5, Rank: 2}})
		}
		wantEqual(t, r[5].Page.Entries, []counter.RankEntry{{ID: "live:1", Value: 75, Rank: 2}})
		wantEqual(t, errors.Is(r[6].Err, counter.RankingNotFound), true)
		wantEqual(t, got(c.QueryStale(ctx, client.Part{Group: "none"}))(t).Results[0].Reading.Group, "none")

		_, err := c.Query(ctx, client.Part{Group: "g"}, client.Part{Group: "g", Ranking: "top"})
		if refusal, ok := errors.AsType[*counter.Error](err); !ok || refusal.Operation == nil || *refusal.Operation != 1 {
			t.Errorf("a malformed part: %v", err)
		}
		_, err = c.Query(ctx, client.Part{Group: "\xff"})
		wantEqual(t, errors.Is(err, counter.InvalidRequest), true)
	})
}

func TestQueryWithoutPartsReturnsNothing(t *testing.T) {
	node := serve(t, hang)
	c := dial(t, nil, node)
	wantEqual(t, got(c.Query(t.Context()))(t), client.QueryResult{})
	wantEqual(t, got(c.QueryStale(t.Context()))(t), client.QueryResult{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var errs []error
	for result, err := range c.Live(ctx) {
		wantEqual(t, result, client.QueryResult{})
		errs = append(errs, err)
		cancel()
	}
	if len(errs) != 2 || errs[0] != nil || !errors.Is(errs[1], context.Canceled) {
		t.Errorf("the live query yielded %v", errs)
	}
	wantEqual(t, len(node.requests()), 0)
}

func TestLiveContinuesWhileNodesCrash(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c, ctx := dialNodes(t, cluster, "client", []string{"n1:8101", "n2:8101", "n3:8101"}), t.Context()
		parts := []client.Part{{Group: "post"}, {Group: "room", Present: "viewers", User: "ann", TTL: time.Minute}, {Ranking: "missing"}}
		var likes int64
		for update, err := range c.Live(ctx, parts...) {
			r := got(update, err)(t).Results
			wantEqual(t, []any{r[1], errors.Is(r[2].Err, counter.RankingNotFound)}, []any{client.PartResult{}, true})
			if likes == 0 {
				wantEqual(t, update.Changed, []int{0, 1, 2})
			} else {
				wantEqual(t, []any{update.Changed, r[0].Reading.Counters}, []any{[]int{0}, []counter.Counter{{Key: "likes", Value: likes}}})
			}
			wantEqual(t, got(c.Counter("room", "viewers").Get(ctx))(t), 1)
			if likes == 3 {
				break
			}
			node := cluster.Nodes()[likes]
			node.Crash()
			likes = got(c.Counter("post", "likes").Add(ctx, 1))(t)
			node.Start()
		}
	})
}

func TestLiveMergesResults(t *testing.T) {
	result := func(group string, revision, value int) string {
		return fmt.Sprintf(`{"group":%q,"revision":%d,"counters":{"n":%d}}`, group, revision, value)
	}
	all := func(revision, a, b int) string {
		return fmt.Sprintf("data: {\"revision\":%d,\"results\":[%s,%s]}\n\n", revision, result("a", revision, a), result("b", revision, b))
	}
	changed := func(i int, text string) string { return fmt.Sprintf("data: {\"changed\":{\"%d\":%s}}\n\n", i, text) }
	synctest.Test(t, func(t *testing.T) {
		node := &script{steps: steps(
			stream(changed(0, result("a", 1, 9))), // without all results first
			stream(all(2, 1, 1)+"event: progress\ndata: {}\n\n"+changed(1, result("b", 3, 2))+"event: expired\ndata: {}\n\n"),
			refuse(counter.Overloaded, map[string]any{"retryAfter": 7}),
			stream(all(4, 1, 2)+changed(2, result("a", 5, 9))), // nothing new, and no such part
			stream(all(6, 3, 2)+changed(0, result("b", 7, 9))), // the wrong group
			refuse(counter.Unauthenticated, nil),
		)}
		var updates []client.QueryResult
		var end error
		for update, err := range virtually(t, node).Live(t.Context(), client.Part{Group: "a"}, client.Part{Group: "b"}) {
			if end = err; err == nil {
				updates = append(updates, update)
			}
		}
		var seen []string
		for _, u := range updates {
			seen = append(seen, fmt.Sprint(u.Revision, u.Changed, u.Results[0].Reading.Counters, u.Results[1].Reading.Counters))
		}
		wantEqual(t, seen, []string{"2 [0 1] [{n 1}] [{n 1}]", "3 [1] [{n 1}] [{n 2}]", "6 [0] [{n 3}] [{n 2}]"})
		wantEqual(t, errors.Is(end, counter.Unauthenticated), true)
		wantEqual(t, node.requests()[3].at.Sub(node.requests()[2].at), 7*time.Second)
	})
}
