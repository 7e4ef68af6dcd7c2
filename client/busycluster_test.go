package client_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/overload/admission"
)

// busyCluster makes changes one after the other in virtual time, even for callers who have left.
// Reads cost nothing. The zero value is a cluster that is never busy.
type busyCluster struct {
	perCall    time.Duration
	commit     time.Duration // that each change takes even in an idle cluster
	distance   time.Duration // of a round trip
	backlogMax time.Duration // beyond it, requests are refused; 0 for no limit
	tick       time.Duration // changes are answered only at multiples of it, as by a starved node
	admission  *admission.Controller

	mu             sync.Mutex
	freeAt         time.Time
	applied        int
	open, mostOpen int
}

// admitting gives the cluster a node's admission control, which also decides when it reports a delay.
func admitting(t *testing.T, b *busyCluster) *busyCluster {
	b.admission = admission.New(admission.Config{Scheduler: b})
	t.Cleanup(b.admission.Close)
	return b
}

// Poll is slow while the node has work, like that of a node that is short of CPU.
func (b *busyCluster) Poll() {
	b.mu.Lock()
	backlog := time.Until(b.freeAt)
	b.mu.Unlock()
	time.Sleep(min(backlog, 10*time.Millisecond))
}

func (b *busyCluster) Settle() {}

func (b *busyCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	b.countOpen(1)
	defer b.countOpen(-1)
	changes, reply := successOf(r)
	response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}}
	if changes > 0 && b.admission != nil {
		timeout, _ := time.ParseDuration(r.Header.Get("X-Tally-Timeout"))
		began := time.Now()
		if code := b.change(r.Context(), timeout, changes); code != "" {
			response.StatusCode = http.StatusServiceUnavailable
			response.Header.Set("Retry-After", "1")
			reply = fmt.Sprintf(`{"code":%q,"definite":%t}`, string(code), code != counter.OutcomeUnknown)
		}
		// Like httpapi, it leaves out a short delay.
		if delay := time.Since(began); delay >= min(100*time.Millisecond, timeout/12) && b.admission.IsBusy() {
			response.Header.Set("X-Tally-Delay", fmt.Sprint(delay.Milliseconds(), "ms"))
		}
	}
	if !pass(r.Context(), b.distance) {
		return nil, r.Context().Err()
	}
	response.Body = io.NopCloser(strings.NewReader(reply))
	return response, nil
}

func successOf(r *http.Request) (changes int, reply string) {
	const reading = `{"group":"g","revision":7,"modRevision":7,"counters":{}}`
	const changed = `{"revision":7,"results":[{"group":"g","counters":{"n":1}}]}`
	if r.Body == nil {
		return 0, reading
	}
	body, _ := io.ReadAll(r.Body)
	calls := bytes.Count(body, []byte(`"group"`))
	repeat := func(result string) string {
		return `{"results":[` + strings.Repeat(result+",", calls-1) + result + "]}"
	}
	switch r.URL.Path {
	case "/v1/query":
		return 0, repeat(reading)
	case "/v1/bulk":
		return calls, repeat(changed)
	}
	return calls, changed
}

// change returns "" if the changes were made in time.
func (b *busyCluster) change(ctx context.Context, timeout time.Duration, changes int) counter.Code {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	place, refusal := b.admission.Begin(ctx, admission.Request{Class: admission.Services, Items: changes, Change: true})
	if refusal != nil {
		return refusal.Code
	}
	defer place.Release()
	wait, accepted := b.propose(changes)
	switch {
	case !accepted:
		return counter.Overloaded
	case !pass(ctx, wait+b.commit):
		return counter.OutcomeUnknown
	}
	return ""
}

func (b *busyCluster) propose(changes int) (wait time.Duration, accepted bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	backlog := max(0, time.Until(b.freeAt))
	if b.backlogMax > 0 && backlog > b.backlogMax {
		return 0, false
	}
	b.applied += changes
	b.freeAt = time.Now().Add(backlog + time.Duration(changes)*b.perCall)
	return time.Until(b.freeAt.Truncate(b.tick).Add(b.tick)), true
}

// pause delays the requests that arrive next, as a garbage collection does.
func (b *busyCluster) pause(length time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.freeAt = b.freeAt.Add(length)
}

func (b *busyCluster) countOpen(change int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open += change
	b.mostOpen = max(b.mostOpen, b.open)
}

// pass waits, and returns false if ctx ends first.
func pass(ctx context.Context, length time.Duration) bool {
	select {
	case <-time.After(max(length, 1)): // a timer that is already due can crash the race detector
		return true
	case <-ctx.Done():
		return false
	}
}
