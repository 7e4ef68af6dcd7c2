package client_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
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

// traced passes each request on with a context of its own, as tracing libraries do.
func traced(next http.RoundTripper) roundTripper {
	type spanKey struct{}
	return func(r *http.Request) (*http.Response, error) {
		return next.RoundTrip(r.WithContext(context.WithValue(r.Context(), spanKey{}, "span")))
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
		c := dialTwo(t, paced(time.Second/4, s), client.WithAttemptTimeout(client.DefaultAttemptTimeout))
		var running sync.WaitGroup
		for range reads {
			running.Go(func() { timeList(t, c) })
		}
		running.Wait()
	})
}

func TestDeadlineOfARequest(t *testing.T) {
	for name, test := range map[string]struct {
		options     []client.Option
		read, write time.Duration
	}{
		"by default":              {nil, client.DefaultTimeout, client.DefaultAttemptTimeout},
		"with an attempt timeout": {[]client.Option{client.WithAttemptTimeout(time.Second)}, time.Second, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &script{steps: steps(listOfMegabits(0), increased(7, 1))}
			var got []time.Duration
			c := dialTwo(t, roundTripper(func(r *http.Request) (*http.Response, error) {
				deadline, _ := r.Context().Deadline()
				got = append(got, time.Until(deadline))
				return s.RoundTrip(r)
			}), test.options...)
			timeList(t, c)
			_, err := like(c)
			if want := []time.Duration{test.read, test.write}; err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: a read and a write had %v, want %v: %v", name, got, want, err)
			}
		})
	}
}

func TestFailoverFromAFrozenNodeTakesOneAttempt(t *testing.T) {
	for name, test := range map[string]struct {
		wrap    func(*testing.T, http.RoundTripper) http.RoundTripper
		options []client.Option
	}{
		"net/http":  {wrap: func(_ *testing.T, next http.RoundTripper) http.RoundTripper { return standard(next) }},
		"tracing":   {wrap: func(_ *testing.T, next http.RoundTripper) http.RoundTripper { return traced(next) }},
		"a limiter": {wrap: func(_ *testing.T, next http.RoundTripper) http.RoundTripper { return paced(time.Millisecond, next) }},
		"an adapter that cannot be cancelled": {
			wrap:    func(t *testing.T, next http.RoundTripper) http.RoundTripper { return onlyDeadline(t, next) },
			options: []client.Option{client.WithAttemptTimeout(client.DefaultAttemptTimeout)},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			dial := func(replies ...http.HandlerFunc) *client.Client {
				return dialTwo(t, test.wrap(t, &script{steps: replies}), test.options...)
			}
			if seconds := timeList(t, dial(hang, listOfMegabits(0))); seconds != 3 {
				t.Errorf("%s: a read took %d s, want 3", name, seconds)
			}
			began := time.Now()
			if _, err := like(dial(hang, increased(7, 1))); err != nil || time.Since(began) != client.DefaultAttemptTimeout {
				t.Errorf("%s: a write took %v: %v", name, time.Since(began), err)
			}
			if _, err := dial(hang).Get(t.Context(), "room"); !errors.Is(err, client.ErrUnreachable) || errors.Is(err, context.Canceled) {
				t.Errorf("%s: a read of two frozen nodes got %v", name, err)
			}
			if _, err := like(dial(hang)); !errors.Is(err, counter.OutcomeUnknown) || errors.Is(err, client.ErrUnreachable) {
				t.Errorf("%s: a write to two frozen nodes got %v", name, err)
			}
		})
	}
}

func TestAttemptTimeoutGivesTheChangeFeedADeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: steps(hang, polled(5, 5))}
		_, err := pagesOf(dialTwo(t, onlyDeadline(t, s), client.WithAttemptTimeout(time.Second)), 1, client.After(1))
		if err != nil || len(s.requests()) != 2 {
			t.Errorf("got %v after %d requests, want 2", err, len(s.requests()))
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
		if seconds := timeList(t, dialTwo(t, late)); seconds != 5 {
			t.Errorf("the list took %d s, want 5", seconds)
		}
	})
}

func TestCustomTransportCanTellASilentNodeFromACancelledCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ends []error
		frozen := roundTripper(func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			ends = append(ends, context.Cause(r.Context()))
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
