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

// dialTwo returns a client for the hosts a and b behind a transport.
func dialTwo(t *testing.T, transport http.RoundTripper, options ...client.Option) *client.Client {
	c, err := client.New([]string{"a:1", "b:1"}, append(options, client.WithoutDiscovery(), client.WithHTTPClient(&http.Client{Transport: transport}))...)
	must(err)
	t.Cleanup(func() { must(c.Close()) })
	return c
}

// impatient returns a context without a deadline, like that of a request whose sender hangs up.
func impatient(parent context.Context, after time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	time.AfterFunc(after, cancel)
	return ctx, cancel
}

// Calls arrive at twice the capacity, and then at half of it.
func TestSurge(t *testing.T) {
	const surge, seconds = 8, 12
	for name, test := range map[string]struct {
		clients              int
		capacity             int64 // the default is 1,000
		reads                int   // for each change
		alone, cancels       bool
		distance, backlogMax time.Duration
		hiccup               time.Duration // of the cluster, twice in the surge
		tick, commit         time.Duration
		timeout              time.Duration // the default is 2 s
	}{
		"one client":          {clients: 1},
		"20 clients":          {clients: 20},
		"with hiccups":        {clients: 8, hiccup: 400 * time.Millisecond},
		"answers in waves":    {clients: 20, tick: 250 * time.Millisecond},
		"20 without batching": {clients: 20, alone: true},
		"beside quick reads":  {clients: 1, reads: 5},
		"at a distance":       {clients: 1, distance: 50 * time.Millisecond},
		"callers cancel":      {clients: 1, cancels: true},
		"short timeouts":      {clients: 1, capacity: 4000, timeout: 500 * time.Millisecond},
		"slow commits":        {clients: 1, capacity: 4000, timeout: 400 * time.Millisecond, commit: 80 * time.Millisecond},
		"nodes refuse":        {clients: 20, backlogMax: 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "one client" {
				need.Slow(t)
			}
			synctest.Test(t, func(t *testing.T) {
				capacity := cmp.Or(test.capacity, 1000)
				cluster := admitting(t, &busyCluster{perCall: time.Second / time.Duration(capacity), distance: test.distance + time.Millisecond, backlogMax: test.backlogMax})
				cluster.tick, cluster.commit = test.tick, test.commit
				sharing, limited, unknownMax := client.WithSharing(), context.WithTimeout, 2*capacity*surge*3/100
				if test.alone {
					sharing = client.WithoutSharing()
				}
				if test.cancels {
					limited = impatient
					unknownMax += capacity // those in flight when the first caller gives up
				}
				if test.commit > 0 { // attempts have little time to spare, so the order of goroutines matters
					unknownMax *= 2
				}
				var clients []*client.Client
				for range test.clients {
					clients = append(clients, dialTwo(t, cluster, sharing))
				}
				for _, after := range []time.Duration{3 * time.Second, 6 * time.Second} {
					time.AfterFunc(after, func() { cluster.pause(test.hiccup) })
				}
				var good, unknown, late atomic.Int64
				began := time.Now()
				call := func(c *client.Client) {
					ctx, cancel := limited(t.Context(), cmp.Or(test.timeout, 2*time.Second))
					defer cancel()
					_, err := plusOne(ctx, c, "g")
					switch second := time.Since(began).Seconds(); {
					case err == nil && second < surge:
						good.Add(1)
					case err != nil && second > surge+3:
						late.Add(1)
					case errors.Is(err, counter.OutcomeUnknown):
						unknown.Add(1)
					}
				}
				var calls sync.WaitGroup
				for random := rand.New(rand.NewPCG(1, 2)); time.Since(began).Seconds() < seconds; {
					c, gap := clients[random.IntN(len(clients))], cluster.perCall/2
					calls.Go(func() { call(c) })
					for range test.reads {
						calls.Go(func() { _, _ = c.Get(t.Context(), "g") })
					}
					if time.Since(began).Seconds() > surge {
						gap *= 4
					}
					time.Sleep(time.Duration(random.ExpFloat64() * float64(gap)))
				}
				calls.Wait()
				t.Logf("%d calls succeeded in the surge, %d ended unknown, and %d failed after it", good.Load(), unknown.Load(), late.Load())
				if good.Load() < capacity*surge*7/10 || unknown.Load() > unknownMax || late.Load() > 0 {
					t.Fail()
				}
			})
		})
	}
}

// Each caller waits for its answer, so the cluster can serve all of them.
func TestQueueCostsNoThroughput(t *testing.T) {
	need.Slow(t)
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		sharing                   client.Option
		callers, calls            int
		perCall, distance, within time.Duration
	}{
		"at a distance":        {client.WithSharing(), 512, 20, 0, 50 * ms, 1400 * ms},
		"alone at a distance":  {client.WithoutSharing(), 512, 20, 0, 50 * ms, 1150 * ms},
		"at a great distance":  {client.WithSharing(), 2000, 5, 0, 600 * ms, 5000 * ms},
		"many at a distance":   {client.WithSharing(), 4000, 5, 0, 200 * ms, 1500 * ms},
		"a burst":              {client.WithSharing(), 20_000, 1, 400 * time.Microsecond, ms, 8100 * ms},
		"a burst of lone ones": {client.WithoutSharing(), 5000, 1, ms / 10, 50 * ms, 700 * ms},
		"no caller is starved": {client.WithSharing(), 2000, 7, ms, ms, 14100 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := admitting(t, &busyCluster{perCall: test.perCall, distance: test.distance})
				c, began := dialTwo(t, cluster, test.sharing), time.Now()
				var failed atomic.Int64
				together(test.callers, func(int) {
					for range test.calls {
						if _, err := plusOne(t.Context(), c, "g"); err != nil {
							failed.Add(1)
						}
					}
				})
				t.Logf("%d calls failed in %v, with up to %d requests", failed.Load(), time.Since(began), cluster.mostOpen)
				if failed.Load() > 0 || time.Since(began) > test.within || cluster.mostOpen > client.RequestsMax {
					t.Fail()
				}
			})
		})
	}
}

func TestLimitRecoversWhenTheClusterStaysFarAway(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := new(busyCluster)
		c := dialTwo(t, cluster, client.WithSharing())
		var took time.Duration
		for _, cluster.distance = range []time.Duration{time.Millisecond, 300 * time.Millisecond, 300 * time.Millisecond} {
			began := time.Now()
			together(512, func(int) {
				for range 20 {
					_, _ = plusOne(t.Context(), c, "g")
				}
			})
			took = time.Since(began)
		}
		if took > 25*cluster.distance {
			t.Errorf("20 round trips took %v", took)
		}
	})
}

func TestDistantClientWithShortDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &busyCluster{distance: 75 * time.Millisecond}
		c := dialTwo(t, cluster, client.WithSharing(), client.WithTimeout(200*time.Millisecond))
		var failed atomic.Int64
		together(3000, func(i int) {
			time.Sleep(time.Duration(i) * time.Millisecond)
			if _, err := plusOne(t.Context(), c, "g"); err != nil {
				failed.Add(1)
			}
		})
		if failed.Load() > 0 {
			t.Errorf("%d calls failed, although the cluster is idle", failed.Load())
		}
	})
}

func TestCallThatWasNeverSentFailsDefinitely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := admitting(t, &busyCluster{perCall: time.Millisecond})
		c := dialTwo(t, cluster, client.WithTimeout(2*time.Second))
		var shed atomic.Int64
		together(3000, func(int) {
			_, err := plusOne(t.Context(), c, "g")
			if errors.Is(err, counter.Overloaded) && errors.Is(err, client.ErrUnreachable) && errors.Is(err, context.DeadlineExceeded) {
				shed.Add(1)
			} else if err != nil {
				t.Error(err)
			}
		})
		if cluster.applied < 1000 || cluster.applied+int(shed.Load()) != 3000 {
			t.Errorf("%d calls were applied, and %d shed", cluster.applied, shed.Load())
		}
	})
}

// A request ends at the first deadline of its calls.
func TestTimeoutOfASharedRequestIsADeadlineForAllItsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dialTwo(t, &busyCluster{distance: time.Hour}, client.WithSharing(), client.WithTimeout(time.Second))
		together(200, func(i int) {
			time.Sleep(time.Duration(i) * 5 * time.Millisecond)
			if _, err := plusOne(t.Context(), c, "g"); !errors.Is(err, context.DeadlineExceeded) {
				t.Error(err)
			}
		})
	})
}

func TestTokenMayExpireInTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := admitting(t, &busyCluster{perCall: 4 * time.Millisecond})
		refusing := &script{steps: steps(refuse(counter.Unauthenticated, nil))}
		c := dialTwo(t, roundTripper(func(r *http.Request) (*http.Response, error) {
			if r.Header.Get("Authorization") < "Bearer "+time.Now().Add(-2*time.Second).Format(time.RFC3339) {
				return refusing.RoundTrip(r)
			}
			return cluster.RoundTrip(r)
		}), client.WithTokenSource(func(context.Context) (string, error) { return time.Now().Format(time.RFC3339), nil }))
		together(1500, func(int) { _, _ = plusOne(t.Context(), c, "g") })
		if cluster.applied != 1500 || len(refusing.requests()) == 0 {
			t.Errorf("%d calls were applied after %d refusals", cluster.applied, len(refusing.requests()))
		}
	})
}

func TestRetriesLeaveRoomForFirstAttempts(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		node := &script{steps: steps(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(500 * time.Millisecond)
			if r.Method == http.MethodGet {
				reset(w, r)
			}
			increased(7, 1)(w, r)
		})}
		c := virtually(t, node)
		var failing sync.WaitGroup
		failing.Go(func() { together(1500, func(int) { _, _ = c.Get(t.Context(), "g") }) })
		time.Sleep(7 * time.Second)
		began := time.Now()
		if _, err := like(c); err != nil || time.Since(began) > time.Second {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
		failing.Wait()
		time.Sleep(time.Second) // for the node's handlers
	})
}

func TestOnlyASilentNodeIsLeft(t *testing.T) {
	for _, silent := range []bool{false, true} {
		for _, limited := range []func(context.Context, time.Duration) (context.Context, context.CancelFunc){impatient, context.WithTimeout} {
			synctest.Test(t, func(t *testing.T) {
				var first, last atomic.Value
				var requests atomic.Int64
				c := dialTwo(t, &script{steps: steps(func(w http.ResponseWriter, r *http.Request) {
					first.CompareAndSwap(nil, r.URL.Host)
					last.Store(r.URL.Host)
					if r.URL.Host == first.Load() && (silent || requests.Add(1) == 10) {
						time.Sleep(time.Second)
					}
					increased(7, 1)(w, r)
				})})
				together(crowd, func(i int) {
					time.Sleep(time.Duration(i) * 20 * time.Millisecond)
					ctx, cancel := limited(t.Context(), 300*time.Millisecond)
					defer cancel()
					_, _ = c.Counter("room", "likes").Add(ctx, 1)
				})
				time.Sleep(time.Second) // for the node's handlers
				if left := first.Load() != last.Load(); left != silent {
					t.Errorf("silent: %v, left: %v", silent, left)
				}
			})
		}
	}
}
