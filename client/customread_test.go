package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
)

// onlyDeadline is an adapter for an HTTP library that needs a deadline, and cannot be cancelled.
func onlyDeadline(t *testing.T, next http.RoundTripper) roundTripper {
	return func(r *http.Request) (*http.Response, error) {
		deadline, ok := r.Context().Deadline()
		if !ok {
			t.Errorf("%s has no deadline", r.URL)
		}
		ctx, cancel := context.WithDeadline(context.WithoutCancel(r.Context()), deadline)
		context.AfterFunc(t.Context(), cancel)
		return next.RoundTrip(r.WithContext(ctx))
	}
}

func TestSlowDownloadIsRepeatedOnlyForATransportThatAsksForTheDeadline(t *testing.T) {
	for _, test := range []struct {
		asks               bool
		megabits, requests int
		length             int64
	}{
		{false, 0, 1, -1},
		{false, 9, 1, -1}, // ten megabits fit into a call
		{false, 9, 1, 9 * megabit},
		{true, 0, 1, -1},
		{true, 2, 1, 2 * megabit},
		{true, 2, 2, -1},
		{true, 9, 2, 9 * megabit},
		{true, 9, 2, -1},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &script{steps: slices.Repeat([]http.HandlerFunc{listOfMegabits(test.megabits)}, 2)}
			transport := roundTripper(func(r *http.Request) (*http.Response, error) {
				response, err := slowLink{s, megabit}.RoundTrip(r)
				if err == nil {
					response.ContentLength = test.length
				}
				return response, err
			})
			if test.asks {
				transport = onlyDeadline(t, transport)
			}
			if seconds := timeList(t, dialTwo(t, transport)); seconds != test.megabits || len(s.requests()) != test.requests {
				t.Errorf("%+v: the list took %d s and %d requests", test, seconds, len(s.requests()))
			}
		})
	}
}

// paced returns a transport that sends one request per interval. Like golang.org/x/time/rate, it refuses
// a request whose turn would come after its deadline, and a cancelled request loses its turn.
func paced(interval time.Duration, next http.RoundTripper) roundTripper {
	var mu sync.Mutex
	var free time.Time
	reserve := func(deadline time.Time) (time.Duration, bool) {
		mu.Lock()
		defer mu.Unlock()
		wait := max(time.Until(free), 0)
		if wait >= time.Until(deadline) {
			return 0, false
		}
		free = time.Now().Add(wait + interval)
		return wait, true
	}
	return func(r *http.Request) (*http.Response, error) {
		deadline, _ := r.Context().Deadline()
		wait, ok := reserve(deadline)
		if !ok {
			return nil, errors.New("the wait would exceed the deadline")
		}
		select {
		case <-time.After(wait):
			return next.RoundTrip(r)
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
}

func TestTransportMayLimitItsRequestRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reads = 30
		s := &script{steps: slices.Repeat([]http.HandlerFunc{listOfMegabits(0)}, reads)}
		c := dialTwo(t, paced(time.Second/4, s), within(client.DefaultTimeout)...)
		var running sync.WaitGroup
		for range reads {
			running.Go(func() { timeList(t, c) })
		}
		running.Wait()
	})
}

func TestTransportMayAllowOneRequestAtATime(t *testing.T) {
	for name, options := range map[string][]client.Option{
		"by default":              nil,
		"with an attempt timeout": {client.WithAttemptTimeout(3 * time.Second)},
	} {
		synctest.Test(t, func(t *testing.T) {
			adapter := onlyDeadline(t, &script{steps: []http.HandlerFunc{hang, listOfMegabits(0)}})
			handle := make(chan struct{}, 1)
			serial := roundTripper(func(r *http.Request) (*http.Response, error) {
				handle <- struct{}{}
				defer func() { <-handle }()
				return adapter(r)
			})
			if seconds := timeList(t, dialTwo(t, serial, options...)); seconds != 3 {
				t.Errorf("%s: the list took %d s, want 3", name, seconds)
			}
		})
	}
}

func TestTransportThatOnlyKnowsDeadlinesSwitchesNodes(t *testing.T) {
	for name, test := range map[string]struct {
		first     http.HandlerFunc
		perSecond int
	}{
		"a frozen node": {hang, megabit},
		"a trickle":     {listOfMegabits(6), 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &script{steps: []http.HandlerFunc{test.first, listOfMegabits(0)}}
			if seconds := timeList(t, dialTwo(t, onlyDeadline(t, slowLink{s, test.perSecond}))); seconds != 3 {
				t.Errorf("%s: the list took %d s, want 3", name, seconds)
			}
		})
	}
}

func TestSlowDownloadDoesNotExtendTheDeadlineOfLaterReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: []http.HandlerFunc{listOfMegabits(6), listOfMegabits(6), hang, listOfMegabits(0)}}
		c := dialTwo(t, onlyDeadline(t, slowLink{s, megabit}))
		if slow, frozen := timeList(t, c), timeList(t, c); slow != 6 || frozen != 3 {
			t.Errorf("the lists took %d and %d s, want 6 and 3", slow, frozen)
		}
	})
}

func TestWatchHasADeadlineForACustomTransport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: []http.HandlerFunc{polled(5), listOfMegabits(12), listOfMegabits(12), listOfMegabits(0)}}
		for _, err := range dialTwo(t, onlyDeadline(t, slowLink{s, megabit})).WatchPrefix(t.Context(), "") {
			must(err)
			break
		}
		if got := len(s.requests()); got != len(s.steps) {
			t.Errorf("%d requests", got)
		}
	})
}

func TestTransportThatIgnoresItsContextMayBeLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: []http.HandlerFunc{listOfMegabits(1)}}
		late := roundTripper(func(r *http.Request) (*http.Response, error) {
			time.Sleep(5 * time.Second)
			return s.RoundTrip(r.WithContext(context.WithoutCancel(r.Context())))
		})
		// For a Timeout, net/http itself asks for the deadline.
		c, err := client.New([]string{"a:1", "b:1"}, client.WithoutDiscovery(), client.WithHTTPClient(&http.Client{Transport: late, Timeout: time.Minute}))
		must(err)
		defer func() { must(c.Close()) }()
		if seconds := timeList(t, c); seconds != 5 {
			t.Errorf("the list took %d s, want 5", seconds)
		}
	})
}

func TestTransportKeepsItsOwnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: []http.HandlerFunc{hang, listOfMegabits(8), listOfMegabits(8), listOfMegabits(0)}}
		ends := make(chan string, len(s.steps))
		limiting := roundTripper(func(r *http.Request) (*http.Response, error) {
			began := time.Now()
			ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
			context.AfterFunc(ctx, func() {
				ends <- fmt.Sprint(time.Since(began), " ", context.Cause(ctx))
				cancel()
			})
			return slowLink{s, megabit}.RoundTrip(r.WithContext(ctx))
		})
		timeList(t, dialTwo(t, limiting, within(time.Minute)...))
		// The client cancels the second request, to repeat it with more time.
		for _, want := range []string{"3s context deadline exceeded", "context canceled", "5s context deadline exceeded"} {
			if got := <-ends; !strings.HasSuffix(got, want) {
				t.Errorf("a request ended with %q, want %q", got, want)
			}
		}
	})
}

func TestCustomTransportCanTellASilentNodeFromACancelledCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ends []error
		frozen := roundTripper(func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			ends = append(ends, r.Context().Err())
			return nil, r.Context().Err()
		})
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(4*time.Second, cancel)
		_, err := dialTwo(t, frozen).Get(ctx, "room")
		if !errors.Is(err, context.Canceled) || !slices.Equal(ends, []error{context.DeadlineExceeded, context.Canceled}) {
			t.Errorf("the transport saw %v, and the call %v", ends, err)
		}
	})
}
