package client_test

import (
	"net/http"
	"sync/atomic"
	"testing"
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
