package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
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

func TestCustomTransportGetsOneRequestForASlowDownload(t *testing.T) {
	for _, megabits := range []int{0, 2, 9} { // ten fit into a call
		for _, cancellable := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				s := &script{steps: slices.Repeat([]http.HandlerFunc{listOfMegabits(megabits)}, 2)}
				var transport http.RoundTripper = slowLink{s, megabit}
				if !cancellable {
					transport = onlyDeadline(t, transport)
				}
				if seconds := timeList(t, dialTwo(t, transport)); seconds != megabits || len(s.requests()) != 1 {
					t.Errorf("%d megabits, cancellable: %t: the list took %d s and %d requests", megabits, cancellable, seconds, len(s.requests()))
				}
			})
		}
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

func TestAbandonedDownloadStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(4 * time.Second)
			listOfMegabits(6)(w, r)
		}
		s := &script{steps: []http.HandlerFunc{late, listOfMegabits(0)}}
		closed := make(chan time.Time, len(s.steps))
		link := roundTripper(func(r *http.Request) (*http.Response, error) {
			response, err := slowLink{s, megabit}.RoundTrip(r)
			if err == nil {
				response.Body = closeReporter{response.Body, closed}
			}
			return response, err
		})
		began := time.Now()
		timeList(t, dialTwo(t, onlyDeadline(t, link)))
		<-closed
		if took := (<-closed).Sub(began); took/time.Second != 4 {
			t.Errorf("the late response was read until %v", took)
		}
	})
}

type closeReporter struct {
	io.Reader
	closed chan<- time.Time
}

func (c closeReporter) Close() error {
	c.closed <- time.Now()
	return nil
}

func TestWatchHasADeadlineForACustomTransport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: []http.HandlerFunc{polled(5), listOfMegabits(12), listOfMegabits(0)}}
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
		s := &script{steps: []http.HandlerFunc{hang, listOfMegabits(8), listOfMegabits(0)}}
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
		for _, want := range []string{"3s", "5s"} {
			if got := <-ends; got != want+" context deadline exceeded" {
				t.Errorf("a request ended with %q, want a deadline after %s", got, want)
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

func TestCallerOfAReadSeesItsTransportPanicOrExit(t *testing.T) {
	for want, leave := range map[any]func(){"broken": func() { panic("broken") }, nil: runtime.Goexit} {
		c := dialTwo(t, roundTripper(func(*http.Request) (*http.Response, error) {
			leave()
			return nil, errors.New("unreachable")
		}))
		got := make(chan any)
		go func() {
			defer func() { got <- recover() }()
			_, err := c.Get(t.Context(), "room")
			t.Errorf("the call has returned %v", err)
		}()
		if got := <-got; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
