package client_test

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/need"
)

// dialOne returns a batching client whose attempts get all of a call's time.
func dialOne(t *testing.T, transport http.RoundTripper, timeout time.Duration) *client.Client {
	c, err := client.New([]string{"a:1"}, client.WithoutDiscovery(), client.WithSharing(), client.WithTimeout(timeout),
		client.WithHTTPClient(&http.Client{Transport: transport}))
	must(err)
	t.Cleanup(func() { must(c.Close()) })
	return c
}

// offerCalls makes calls at equal intervals, and returns how many have failed.
func offerCalls(perSecond, seconds int, call func(second int) error) (failed int) {
	var count atomic.Int64
	var calls sync.WaitGroup
	for i := range perSecond * seconds {
		calls.Go(func() {
			if call(i/perSecond) != nil {
				count.Add(1)
			}
		})
		time.Sleep(time.Second / time.Duration(perSecond))
	}
	calls.Wait()
	return int(count.Load())
}

// slowsDown returns an idle cluster whose latency rises after 2 s. It answers nothing that is sent in
// the listed seconds.
func slowsDown(latency time.Duration, stalls ...int) http.RoundTripper {
	began := time.Now()
	latencies := map[int]time.Duration{0: time.Millisecond, 1: time.Millisecond}
	for _, second := range stalls {
		latencies[second] = time.Hour
	}
	return roundTripper(func(r *http.Request) (*http.Response, error) {
		cluster := &busyCluster{distance: cmp.Or(latencies[int(time.Since(began).Seconds())], latency)}
		return cluster.RoundTrip(r)
	})
}

func TestElectionOnASlowNetworkIsNoOverload(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c := dialOne(t, slowsDown(600*time.Millisecond, 8), time.Second)
		failed := offerCalls(300, 14, func(second int) error {
			if _, err := plusOne(t.Context(), c, "g"); second >= 10 {
				return err
			}
			return nil
		})
		if failed > 0 {
			t.Errorf("%d calls failed after the election", failed)
		}
	})
}

func TestHastyCallsDoNotStarveOthers(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c := dialOne(t, slowsDown(400*time.Millisecond), 2*time.Second)
		failed := offerCalls(250, 10, func(int) error {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			_, _ = plusOne(ctx, c, "g")
			_, err := plusOne(t.Context(), c, "g")
			return err
		})
		if failed > 0 {
			t.Errorf("%d calls with enough time failed", failed)
		}
	})
}

func TestReadsProveNoRateOfChanges(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c := dialOne(t, &busyCluster{perCall: 2 * time.Millisecond, distance: time.Millisecond / 2}, 2*time.Second)
		failed := offerCalls(1000, 2, func(int) error {
			_, err := c.GetStale(t.Context(), "g")
			return err
		})
		unknown := offerCalls(1000, 6, func(int) error {
			if _, err := plusOne(t.Context(), c, "g"); errors.Is(err, counter.OutcomeUnknown) {
				return err
			}
			return nil
		})
		if failed > 0 || unknown > 60 {
			t.Errorf("%d reads failed, and %d changes ended unknown", failed, unknown)
		}
	})
}

// A request ends at the first deadline of its calls.
func TestTimeoutOfASharedRequestIsADeadlineForAllItsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dialOne(t, &busyCluster{distance: time.Hour}, time.Second)
		offerCalls(200, 1, func(int) error {
			_, err := plusOne(t.Context(), c, "g")
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Error(err)
			}
			return err
		})
	})
}
