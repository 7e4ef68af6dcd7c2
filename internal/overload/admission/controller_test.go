package admission

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
)

// delays is a Scheduler in virtual time.
type delays struct{ poll, settle time.Duration }

func (d *delays) Poll()   { time.Sleep(d.poll) }
func (d *delays) Settle() { time.Sleep(d.settle) }

// stopRound holds back all work for so long.
func stopRound(c *Controller, d time.Duration) {
	c.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.config.Scheduler = &delays{poll: d}
	c.round.polled, c.round.stopped = time.Now(), true
	go c.closeRound()
}

// inRounds runs a test with a controller whose polls take a millisecond.
func inRounds(t *testing.T, test func(*testing.T, *Controller)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := New(Config{Scheduler: &delays{poll: time.Millisecond}})
		defer c.Close()
		test(t, c)
	})
}

func begin(c *Controller, r Request, timeout time.Duration) (Place, *counter.Error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	place, err := c.Begin(ctx, r)
	if place.ctx != nil {
		place.ctx.Context = context.Background() // the caller is still there when the test releases the place
	}
	return place, err
}

// fill takes places, except for those of a burst, until a request is refused.
func fill(c *Controller, r Request) []Place {
	c.mu.Lock()
	c.places.burst = 0
	c.mu.Unlock()
	return burst(c, r)
}

// burst takes places until a request is refused, which takes a second.
func burst(c *Controller, r Request) (held []Place) {
	for {
		place, err := begin(c, r, time.Second)
		if err != nil {
			return held
		}
		held = append(held, place)
	}
}

func TestPlaces(t *testing.T) {
	for items, want := range map[int]int{1: placesMin, itemsPerUnit: placesMin / 2, 100_000: placesMin / costMax} {
		inRounds(t, func(t *testing.T, c *Controller) {
			if got := len(fill(c, Request{Class: Users, Items: items})); got != want {
				t.Errorf("%d requests of %d items began, want %d", got, items, want)
			}
			if got := len(fill(c, Request{Class: Services})); got != placesReserved {
				t.Errorf("another class got %d places, want %d", got, placesReserved)
			}
			if _, err := begin(c, Request{Class: Users, Local: true}, time.Second); err != nil {
				t.Errorf("local work: %v", err)
			}
		})
	}
	if got := (&places{freed: 1e6}).limit(); got != placesMax {
		t.Errorf("the limit can reach %d", got)
	}
}

func TestAQueueLeavesProposalsToOthers(t *testing.T) {
	for proposalsMax, want := range map[int]int{0: 12, 16_384: 12, 65_536: 12, 120_000: 20} {
		synctest.Test(t, func(t *testing.T) {
			c := New(Config{ProposalsMax: proposalsMax})
			defer c.Close()
			job := Request{Change: true, Proposals: 1000}
			held := burst(c, job)
			if len(held) != want {
				t.Fatalf("%d requests began with a limit of %d, want %d", len(held), proposalsMax, want)
			}
			for _, other := range []Request{{Class: Services}, {Class: Users, Change: true, Proposals: 1}} {
				if _, err := begin(c, other, time.Second); err != nil {
					t.Errorf("%+v: %v", other, err)
				}
			}
			held[0].Release()
			if got := len(burst(c, job)); got != 1 {
				t.Errorf("%d requests began after one had ended, want 1", got)
			}
		})
	}
}

func TestOnlyAQuietNodeBeginsAWholeBurst(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		held := burst(c, Request{})
		if len(held) != placesMax {
			t.Fatalf("%d requests began, want %d", len(held), placesMax)
		}
		for _, place := range held[placesMin/2:] {
			place.Release()
		}
		if got := len(burst(c, Request{})); got != placesMin/2 {
			t.Errorf("%d more requests began on the busy node, want %d", got, placesMin/2)
		}
	})
}

// Requests that have waited for a leader in the cluster must not make room for a larger crowd.
func TestStalledRequestsAddNoPlaces(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		for _, place := range fill(c, Request{}) {
			place.Release()
		}
		if got := len(fill(c, Request{})); got != placesMin {
			t.Errorf("%d requests began, want %d", got, placesMin)
		}
	})
}

func TestRefusals(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		fill(c, Request{})
		seconds := map[time.Duration]bool{}
		for range 300 {
			_, err := begin(c, Request{}, time.Minute)
			if err.Code != counter.Overloaded || !err.Definite() || err.RetryAfter <= 0 || err.RetryAfter > retrySpreadMax {
				t.Fatalf("got %v, to be retried after %v", err, err.RetryAfter)
			}
			seconds[err.RetryAfter.Truncate(time.Second)] = true
		}
		if len(seconds) < 8 {
			t.Errorf("callers return only after %v", seconds)
		}
		c.config.HasLeader = func() bool { return false }
		if _, err := begin(c, Request{}, time.Second); err.Code != counter.NoLeader {
			t.Errorf("without a leader: %v", err)
		}
	})
}

func TestLateRequestDoesNotBlameTheLeader(t *testing.T) {
	leader := &counter.Leader{ID: "n1"}
	for _, test := range []struct {
		queued time.Duration // of 5 s
		err    counter.Error
		want   counter.Code
	}{
		{4 * time.Second, counter.Error{Code: counter.NoLeader, Leader: leader}, counter.Overloaded},
		{time.Second, counter.Error{Code: counter.NoLeader, Leader: leader}, counter.NoLeader},
		{4 * time.Second, counter.Error{Code: counter.NoLeader}, counter.NoLeader},
		{4 * time.Second, counter.Error{Code: counter.OutcomeUnknown, Leader: leader}, counter.OutcomeUnknown},
	} {
		inRounds(t, func(t *testing.T, c *Controller) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			stopRound(c, test.queued)
			place, _ := c.Begin(ctx, Request{})
			<-ctx.Done()
			if got := place.Explain(&test.err).Code; got != test.want {
				t.Errorf("%+v: got %s", test, got)
			}
		})
	}
}

// increments is a metric that a test can read.
type increments struct {
	prometheus.Counter
	count int
}

func (i *increments) Inc() { i.count++ }

func TestRefusalsOfTheClusterAreCounted(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		refused := new(increments)
		c.changes[Services].metrics.refused = refused
		place, _ := c.Begin(t.Context(), Request{Change: true})
		defer place.Release()
		for _, code := range []counter.Code{counter.Overloaded, counter.NoLeader} {
			_ = place.Explain(&counter.Error{Code: code})
		}
		if refused.count != 1 {
			t.Errorf("%d refusals were counted, want 1", refused.count)
		}
	})
}

func TestOrder(t *testing.T) {
	for disconnects, want := range map[bool][]int{false: {0, 1, 2}, true: {2, 1, 0}} {
		inRounds(t, func(t *testing.T, c *Controller) {
			held := fill(c, Request{})
			began := make(chan int)
			for i := range want {
				go func() {
					_, _ = c.Begin(t.Context(), Request{})
					began <- i
				}()
				synctest.Wait()
			}
			if disconnects {
				gone, cancel := context.WithCancel(t.Context())
				cancel()
				_, _ = c.Begin(gone, Request{})
			}
			var got []int
			for i := range want {
				held[i].Release()
				got = append(got, <-began)
			}
			if !slices.Equal(got, want) {
				t.Errorf("the order is %v, want %v", got, want)
			}
		})
	}
}

func TestNodeThatStopsDoesNotBlameTheLeader(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		c.config.HasLeader = func() bool { return false }
		c.BeginStop(t.Context())
		stopRound(c, 2*time.Second)
		if _, err := begin(c, Request{Class: Users}, time.Second); err == nil || err.Code != counter.ShuttingDown {
			t.Errorf("got %v", err)
		}
	})
}
