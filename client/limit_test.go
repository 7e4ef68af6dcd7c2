package client_test

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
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

// offerCalls makes calls at random times, and returns how many have failed. call gets the time since
// the start.
func offerCalls(perSecond int, length time.Duration, call func(since time.Duration) error) (failed int) {
	var count atomic.Int64
	var calls sync.WaitGroup
	random, began := rand.New(rand.NewPCG(1, 2)), time.Now()
	for time.Since(began) < length {
		calls.Go(func() {
			if call(time.Since(began)) != nil {
				count.Add(1)
			}
		})
		time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Second) / float64(perSecond)))
	}
	calls.Wait()
	return int(count.Load())
}

// idleCluster answers changes after a latency that depends on the time since the start. Stale reads
// are quick.
func idleCluster(latency func(since time.Duration, random *rand.Rand) time.Duration) http.RoundTripper {
	began := time.Now()
	return roundTripper(func(r *http.Request) (*http.Response, error) {
		cluster := &busyCluster{distance: time.Millisecond}
		if since := time.Since(began); r.Method == http.MethodPost && r.URL.RawQuery == "" {
			cluster.distance += latency(since, rand.New(rand.NewPCG(1, uint64(since))))
		}
		return cluster.RoundTrip(r)
	})
}

// The cluster is idle, and can answer every call in time.
func TestSlowNetworkIsNoOverload(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		latency, jitter, rise time.Duration
		perSecond             int // the default is 200
		quickReads, fromStart bool
		inNode                time.Duration // the node is short of CPU, and reports this delay
	}{
		"half of the timeout":   {latency: 500 * ms},
		"three quarters":        {latency: 750 * ms},
		"nine tenths":           {latency: 900 * ms},
		"with jitter":           {latency: 450 * ms, jitter: 300 * ms},
		"mostly jitter":         {latency: 50 * ms, jitter: 800 * ms},
		"jitter from the start": {latency: 50 * ms, jitter: 800 * ms, fromStart: true},
		"a slow disk":           {latency: 750 * ms, quickReads: true},
		"a slow drift":          {latency: 500 * ms, rise: 30 * time.Second},
		"rising like a surge":   {latency: 750 * ms, rise: 2 * time.Second},
		"rising to nine tenths": {latency: 900 * ms, rise: 5 * time.Second},
		"a slightly busy node":  {latency: 850 * ms, inNode: 80 * ms},
		"many calls":            {latency: 900 * ms, perSecond: 3000},
		"many from the start":   {latency: 900 * ms, perSecond: 3000, fromStart: true},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "rising like a surge" {
				need.Slow(t)
			}
			synctest.Test(t, func(t *testing.T) {
				cluster := idleCluster(func(since time.Duration, random *rand.Rand) time.Duration {
					if since < time.Second && !test.fromStart {
						return 0
					}
					risen := min(1, float64(max(since-time.Second, 1))/float64(test.rise))
					return time.Duration(risen*float64(test.latency) + random.Float64()*float64(test.jitter))
				})
				c := dialOne(t, roundTripper(func(r *http.Request) (*http.Response, error) {
					time.Sleep(test.inNode)
					response, err := cluster.RoundTrip(r)
					if err == nil && test.inNode > 0 {
						response.Header.Set("X-Tally-Delay", test.inNode.String())
					}
					return response, err
				}), time.Second)
				failed := offerCalls(cmp.Or(test.perSecond, 200), test.rise+5*time.Second, func(time.Duration) error {
					if test.quickReads {
						_, _ = c.GetStale(t.Context(), "g")
					}
					_, err := plusOne(t.Context(), c, "g")
					return err
				})
				if failed > 0 {
					t.Errorf("%d calls failed", failed)
				}
			})
		})
	}
}

func TestBurstSucceedsWhenTheNetworkHasJustBecomeSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dialTwo(t, idleCluster(func(time.Duration, *rand.Rand) time.Duration {
			return 400 * time.Millisecond
		}), client.WithSharing(), client.WithTimeout(time.Second))
		_, err := c.GetStale(t.Context(), "g") // it is quick
		must(err)
		var failed atomic.Int64
		together(8000, func(int) {
			if _, err := plusOne(t.Context(), c, "g"); err != nil {
				failed.Add(1)
			}
		})
		if failed.Load() > 0 {
			t.Errorf("%d calls failed", failed.Load())
		}
	})
}

// The network is slow only after the outage.
func TestShortOutageSetsNoLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const from, to = time.Second, 2 * time.Second
		c := dialOne(t, idleCluster(func(since time.Duration, _ *rand.Rand) time.Duration {
			switch {
			case since < from:
				return 0
			case since < to:
				return time.Hour
			}
			return 750 * time.Millisecond
		}), time.Second)
		failed := offerCalls(300, 5*time.Second, func(since time.Duration) error {
			if _, err := plusOne(t.Context(), c, "g"); since >= to {
				return err
			}
			return nil
		})
		if failed > 0 {
			t.Errorf("%d calls failed after the outage", failed)
		}
	})
}

// countShed makes calls, and returns how many were not sent.
func countShed(t *testing.T, c *client.Client, perSecond int, length time.Duration) int {
	return offerCalls(perSecond, length, func(time.Duration) error {
		if _, err := plusOne(t.Context(), c, "g"); errors.Is(err, counter.Overloaded) {
			return err
		}
		return nil
	})
}

func TestLostRequestsSetNoLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dialOne(t, idleCluster(func(_ time.Duration, random *rand.Rand) time.Duration {
			if random.IntN(20) == 0 {
				return time.Hour
			}
			return time.Duration(50+random.IntN(800)) * time.Millisecond
		}), time.Second)
		if shed := countShed(t, c, 300, 8*time.Second); shed > 0 {
			t.Errorf("%d calls were not sent", shed)
		}
	})
}

func TestBurstAboveTheCapacityFailsDefinitely(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const capacity, calls = 3000, 12_000
		cluster := admitting(t, &busyCluster{perCall: time.Second / capacity, distance: time.Millisecond})
		c := dialTwo(t, cluster, client.WithSharing(), client.WithTimeout(2*time.Second))
		var good, unknown atomic.Int64
		together(calls, func(i int) {
			// This fixes the order of requests. A small one that overtakes the others would raise the soft limit.
			time.Sleep(time.Duration(i) * 2 * time.Microsecond)
			if _, err := plusOne(t.Context(), c, "g"); err == nil {
				good.Add(1)
			} else if errors.Is(err, counter.OutcomeUnknown) {
				unknown.Add(1)
			}
		})
		if good.Load() < capacity || unknown.Load() > calls/100 {
			t.Errorf("%d calls succeeded, and %d ended unknown", good.Load(), unknown.Load())
		}
	})
}

func TestHastyCallsDoNotStarveOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dialOne(t, idleCluster(func(since time.Duration, _ *rand.Rand) time.Duration {
			if since < time.Second {
				return 0
			}
			return 400 * time.Millisecond
		}), 2*time.Second)
		failed := offerCalls(250, 6*time.Second, func(time.Duration) error {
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

// The crowd makes the cluster slow, and some attempts time out. The node blames no service for it.
func TestServiceBesideACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dialTwo(t, idleCluster(func(_ time.Duration, random *rand.Rand) time.Duration {
			return time.Duration(random.ExpFloat64() * float64(300*time.Millisecond))
		}), client.WithSharing(), client.WithTimeout(2*time.Second))
		if shed := countShed(t, c, 500, 6*time.Second); shed > 0 {
			t.Errorf("%d calls were not sent", shed)
		}
	})
}

// An import with long timeouts keeps the cluster at its capacity.
func TestLargeClientLeavesRoomForAHurriedOne(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := admitting(t, &busyCluster{perCall: time.Second / 4000, distance: time.Millisecond})
		large := dialTwo(t, cluster, client.WithSharing())
		hurried := dialTwo(t, cluster, client.WithSharing(), client.WithTimeout(2*time.Second))
		var importing sync.WaitGroup
		importing.Go(func() {
			together(6000, func(int) {
				for range 8 {
					if _, err := plusOne(t.Context(), large, "g"); err != nil {
						t.Error(err)
					}
				}
			})
		})
		time.Sleep(6 * time.Second)
		failed := offerCalls(200, 5*time.Second, func(time.Duration) error {
			_, err := plusOne(t.Context(), hurried, "g")
			return err
		})
		importing.Wait()
		if failed > 150 { // the order of goroutines can cost a few
			t.Errorf("%d of 1,000 calls failed", failed)
		}
	})
}

// Both clients offer more than the capacity. The second begins with few calls, so its limit is small.
func TestLateClientGetsItsShare(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const capacity = 1000
		cluster := admitting(t, &busyCluster{perCall: time.Second / capacity})
		var good [2]atomic.Int64
		together(2, func(i int) {
			c := dialTwo(t, cluster, client.WithSharing(), client.WithTimeout(2*time.Second))
			offerCalls(3*capacity/2, 10*time.Second, func(since time.Duration) error {
				isLate := i == 1 && since < 3*time.Second
				if isLate && since%time.Second > 5*time.Millisecond {
					return nil
				}
				_, err := plusOne(t.Context(), c, "g")
				if err == nil && since > 7*time.Second {
					good[i].Add(1)
				}
				return err
			})
		})
		t.Logf("in the end, the clients made %d and %d changes", good[0].Load(), good[1].Load())
		if good[1].Load() < good[0].Load()/7 {
			t.Fail()
		}
	})
}

func TestClusterLosesHalfOfItsCapacity(t *testing.T) {
	need.Slow(t)
	const perSecond, capacity, seconds = 800, 500, 12
	synctest.Test(t, func(t *testing.T) {
		cluster := admitting(t, &busyCluster{perCall: time.Second / (2 * capacity), distance: time.Millisecond})
		time.AfterFunc(2*time.Second, func() {
			cluster.mu.Lock()
			defer cluster.mu.Unlock()
			cluster.perCall *= 2
		})
		c := dialTwo(t, cluster, client.WithSharing(), client.WithTimeout(2*time.Second))
		var unknown atomic.Int64
		failed := offerCalls(perSecond, seconds*time.Second, func(time.Duration) error {
			_, err := plusOne(t.Context(), c, "g")
			if errors.Is(err, counter.OutcomeUnknown) {
				unknown.Add(1)
			}
			return err
		})
		if failed > (perSecond-capacity)*seconds || unknown.Load() > perSecond*seconds/100 {
			t.Errorf("%d calls failed, and %d of them ended unknown", failed, unknown.Load())
		}
	})
}

// At first, the stall looks like a network that has become slow.
func TestSurgeThatBeginsWithAStall(t *testing.T) {
	need.Slow(t)
	const capacity, seconds = 3000, 2
	synctest.Test(t, func(t *testing.T) {
		cluster := admitting(t, &busyCluster{perCall: time.Second / capacity, distance: time.Millisecond})
		c := dialTwo(t, cluster, client.WithSharing(), client.WithTimeout(2*time.Second))
		var unknown atomic.Int64
		call := func(time.Duration) error {
			_, err := plusOne(t.Context(), c, "g")
			if errors.Is(err, counter.OutcomeUnknown) {
				unknown.Add(1)
			}
			return err
		}
		offerCalls(capacity/8, time.Second, call)
		cluster.pause(500 * time.Millisecond)
		offerCalls(3*capacity, seconds*time.Second, call)
		if unknown.Load() > 0 {
			t.Errorf("%d calls ended unknown", unknown.Load())
		}
	})
}

func TestCallsKeepSharingWhenTheClusterStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := admitting(t, &busyCluster{perCall: time.Millisecond})
		c := dialTwo(t, cluster, client.WithSharing(), client.WithAttemptTimeout(time.Second))
		increase := func(int) {
			if _, err := plusOne(t.Context(), c, "g"); err != nil {
				t.Error(err)
			}
		}
		together(200, increase)
		cluster.pause(3 * time.Second)
		together(200, increase)
		if cluster.mostOpen > 50 {
			t.Errorf("%d requests were open", cluster.mostOpen)
		}
	})
}

func TestShortCallsSucceedAsSoonAsAnOutageEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const outage = 4 * time.Second
		c := dialOne(t, idleCluster(func(since time.Duration, _ *rand.Rand) time.Duration {
			if since < outage {
				return time.Hour
			}
			return 0
		}), client.DefaultTimeout)
		var patient sync.WaitGroup
		failed := offerCalls(20, 2*outage, func(since time.Duration) error {
			patient.Go(func() { _, _ = plusOne(t.Context(), c, "g") })
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := plusOne(ctx, c, "g"); since >= outage {
				return err
			}
			return nil
		})
		patient.Wait()
		if failed > 0 {
			t.Errorf("%d calls failed after the outage", failed)
		}
	})
}

// countFailed makes increases at the same time, and returns how many have failed.
func countFailed(t *testing.T, c *client.Client, calls int, timeout time.Duration) int64 {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	var failed atomic.Int64
	together(calls, func(int) {
		if _, err := plusOne(ctx, c, "g"); err != nil {
			failed.Add(1)
		}
	})
	return failed.Load()
}

// To the client, a pause of its process also looks like a slow response.
func TestOneSlowResponseShedsNoLaterCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &busyCluster{distance: 3 * time.Second}
		c := dialTwo(t, cluster)
		_, err := c.Get(t.Context(), "g")
		must(err)
		cluster.distance = 300 * time.Millisecond
		if failed := countFailed(t, c, 3*client.RequestsMax, time.Second); failed > 0 {
			t.Errorf("%d calls failed", failed)
		}
	})
}

func TestStaleReadsContinueWhileChangesWaitForALeader(t *testing.T) {
	for _, sharing := range []client.Option{client.WithSharing(), client.WithoutSharing()} {
		synctest.Test(t, func(t *testing.T) {
			cluster := idleCluster(func(time.Duration, *rand.Rand) time.Duration { return time.Hour })
			c := dialTwo(t, roundTripper(func(r *http.Request) (*http.Response, error) {
				time.Sleep(50 * time.Millisecond) // the reads need several requests at once
				return cluster.RoundTrip(r)
			}), sharing)
			var changes sync.WaitGroup
			changes.Go(func() { countFailed(t, c, 1500, 5*time.Second) })
			synctest.Wait()
			failed := offerCalls(50, 4*time.Second, func(time.Duration) error {
				ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
				defer cancel()
				_, err := c.GetStale(ctx, "g")
				return err
			})
			changes.Wait()
			time.Sleep(time.Second) // for abandoned requests
			if failed > 0 {
				t.Errorf("%d stale reads failed", failed)
			}
		})
	}
}

// The node refuses at once, so it reports no delay.
func TestRefusingNodeGetsFewerCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int64
		refusing := &script{steps: steps(refuse(counter.Overloaded, nil))}
		var isOver atomic.Bool
		c := dialTwo(t, roundTripper(func(r *http.Request) (*http.Response, error) {
			time.Sleep(100 * time.Millisecond)
			if isOver.Load() {
				return new(busyCluster).RoundTrip(r)
			}
			requests.Add(1)
			return refusing.RoundTrip(r)
		}), client.WithTimeout(time.Second))
		calls := offerCalls(500, 3*time.Second, func(time.Duration) error {
			_, err := plusOne(t.Context(), c, "g")
			return err
		})
		if int(requests.Load()) > calls/2 {
			t.Errorf("%d calls made %d requests", calls, requests.Load())
		}
		isOver.Store(true)
		time.Sleep(3 * time.Second)
		if failed := countFailed(t, c, 500, 500*time.Millisecond); failed > 0 {
			t.Errorf("%d calls of a later burst failed", failed)
		}
	})
}

// The load that fits is so small that the node stops reporting its delay.
func TestSurgeAtASmallNode(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const capacity, seconds = 1000, 5
		cluster := admitting(t, &busyCluster{perCall: time.Second / capacity, distance: time.Millisecond})
		c := dialTwo(t, cluster, client.WithSharing(), client.WithTimeout(500*time.Millisecond))
		var good atomic.Int64
		offerCalls(2*capacity, seconds*time.Second, func(time.Duration) error {
			_, err := plusOne(t.Context(), c, "g")
			if err == nil {
				good.Add(1)
			}
			return err
		})
		t.Logf("%d calls succeeded", good.Load())
		if good.Load() < 0.7*capacity*seconds {
			t.Fail()
		}
	})
}
