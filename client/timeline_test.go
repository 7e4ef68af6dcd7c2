package client_test

import (
	"errors"
	"math"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/server/servertest"
)

func TestTimeline(t *testing.T) {
	t.Parallel()
	node := servertest.Start(t)
	c, ctx, began := node.Client(), t.Context(), node.Now()
	for range 3 {
		_, err := c.Batch(ctx, []counter.Operation{client.OpIncrease("a/b", amounts{"n": math.MaxInt64}), client.OpDecrease("a/b", amounts{"n": math.MaxInt64})})
		must(err)
	}
	_, err := c.Increase(ctx, "a/b", amounts{"n": 4, "other": 1})
	must(err)
	for _, q := range []counter.TimelineQuery{{Last: time.Hour}, {Since: began, Until: began.Add(time.Hour)}} {
		q.Step, q.Keys, q.Changes = time.Hour, []string{"n", "n"}, 1
		got, err := c.Timeline(ctx, "a/b", q)
		must(err)
		n := got.Counters["n"]
		if len(got.Counters) != 1 || *n.Start != 0 || n.Peak != 4 || len(n.Points) != 1 || n.Points[0].Added.String() != "27670116110564327425" ||
			got.ChangeCount != 7 || len(got.Changes) != 1 || got.Changes[0].Delta != 4 || got.Step != time.Hour || !n.Points[0].Time.Equal(got.Since) {
			t.Errorf("%+v: got %+v", q, got)
		}
	}
	for _, q := range []counter.TimelineQuery{{}, {Since: began, Last: time.Hour}, {Last: -time.Hour}, {Last: time.Hour, Step: time.Millisecond}} {
		if _, err := c.Timeline(ctx, "a/b", q); !errors.Is(err, counter.InvalidRequest) {
			t.Errorf("%+v: got %v", q, err)
		}
	}
}

func TestTimelineBeforeTheHistory(t *testing.T) {
	c := dial(t, nil, serve(t, refuse(counter.PositionTooOld, map[string]any{"earliest": "1970-01-01T00:00:07.000Z"})))
	_, err := c.Timeline(t.Context(), "g", counter.TimelineQuery{Last: time.Hour})
	if refusal, ok := errors.AsType[*counter.Error](err); !ok || refusal.EarliestMs != 7000 {
		t.Errorf("got %v", err)
	}
}

func TestSlowTimelinesAreSentOnceAndDelayNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reports = 2 * client.RequestsMax
		s := &script{steps: []http.HandlerFunc{func(w http.ResponseWriter, r *http.Request) {
			if !strings.Contains(r.URL.Path, "/timeline") {
				increased(1, 1)(w, r)
				return
			}
			time.Sleep(counter.TimelineTimeout)
			ok(`{"group":"g","stepMs":60000,"counters":{}}`)(w, r)
		}}}
		c, began := virtually(t, s), time.Now()
		var calls sync.WaitGroup
		for range reports {
			calls.Go(func() {
				if _, err := c.Timeline(t.Context(), "g", counter.TimelineQuery{Last: time.Hour}); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		if _, err := c.Increase(t.Context(), "room", amounts{"likes": 1}); err != nil || time.Since(began) > time.Second {
			t.Errorf("a write has taken %v: %v", time.Since(began), err)
		}
		calls.Wait()
		if len(s.requests()) != reports+1 || time.Since(began) != counter.TimelineTimeout {
			t.Errorf("%d requests have taken %v", len(s.requests()), time.Since(began))
		}
	})
}
