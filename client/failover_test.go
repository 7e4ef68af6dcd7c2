package client_test

import (
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
)

// Calls keep arriving while a node fails. Each request in progress needs a connection.
func TestOutageCausesNoRetryStorm(t *testing.T) {
	const callers = 600
	for name, test := range map[string]struct {
		reply       http.HandlerFunc
		requestsMax int64 // at once
	}{
		"the node hangs":       {hang, 64},
		"there is no leader":   {refuse(counter.NoLeader, nil), 64},
		"requests are refused": {refuse(counter.BodyTooLarge, nil), client.RequestsMax},
	} {
		t.Run(name, func(t *testing.T) {
			tapped(t, func(t *testing.T, calls *client.Client, p *tap) {
				var open, excess atomic.Int64
				end := time.Now().Add(time.Second)
				p.instead = func(r *http.Request, _ string) http.HandlerFunc {
					if open.Add(1) > test.requestsMax {
						excess.Add(1)
					}
					defer open.Add(-1)
					fails := time.Now().Before(end) && r.URL.Path == "/v1/bulk"
					time.Sleep(500 * time.Millisecond)
					if !fails {
						return nil
					}
					return func(w http.ResponseWriter, r *http.Request) {
						open.Add(1)
						defer open.Add(-1)
						test.reply(w, r)
					}
				}
				together(callers, func(i int) {
					time.Sleep(time.Duration(i) * 500 * time.Microsecond)
					if _, err := plusOne(t.Context(), calls, "g"); err != nil {
						t.Error(err)
					}
				})
				wantN(t, calls, "g", callers)
				if excess.Load() > 0 {
					t.Errorf("%d requests began while %d were in progress", excess.Load(), test.requestsMax)
				}
			})
		})
	}
}

// electing replies like a node whose cluster has no leader until electedAt. Then it makes the changes
// that have waited, one after the other.
func electing(electedAt time.Time, perCall time.Duration) http.HandlerFunc {
	var mu sync.Mutex
	freeAt := electedAt
	return func(w http.ResponseWriter, r *http.Request) {
		timeout, _ := time.ParseDuration(r.Header.Get("X-Tally-Timeout"))
		if timeout < time.Until(electedAt) {
			time.Sleep(timeout)
			refuse(counter.NoLeader, nil)(w, r)
			return
		}
		mu.Lock()
		wait := max(0, time.Until(freeAt)) + perCall
		freeAt = time.Now().Add(wait)
		mu.Unlock()
		time.Sleep(min(wait, timeout))
		if wait > timeout {
			refuse(counter.OutcomeUnknown, nil)(w, r)
			return
		}
		increased(7, 1)(w, r)
	}
}

// Calls arrive at half of the capacity. The backlog of the election is slow to clear.
func TestElectionLeavesFewOutcomesUnknown(t *testing.T) {
	const ms, calls = time.Millisecond, 1500
	for _, outage := range []time.Duration{1000 * ms, 1300 * ms, 1600 * ms} {
		synctest.Test(t, func(t *testing.T) {
			c := dialTwo(t, &script{steps: steps(electing(time.Now().Add(outage), ms))}, client.WithTimeout(2*time.Second))
			var unknown atomic.Int64
			together(calls, func(i int) {
				time.Sleep(time.Duration(i) * 2 * ms)
				if _, err := like(c); errors.Is(err, counter.OutcomeUnknown) {
					unknown.Add(1)
				}
			})
			time.Sleep(2 * time.Second) // for the node's handlers
			t.Logf("after an outage of %v, %d outcomes are unknown", outage, unknown.Load())
			if unknown.Load() > calls/100 {
				t.Fail()
			}
		})
	}
}

func TestSlowRefusalLeavesTimeForAThirdNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := &script{steps: steps(electing(time.Now().Add(time.Hour), 0), hang, increased(7, 1))}
		c, err := client.New([]string{"a:1", "b:1", "c:1"}, client.WithoutDiscovery(), client.WithTimeout(2*time.Second), client.WithHTTPClient(&http.Client{Transport: nodes}))
		must(err)
		defer func() { must(c.Close()) }()
		if _, err := like(c); err != nil {
			t.Error(err)
		}
	})
}
