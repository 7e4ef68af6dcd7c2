package client_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
)

func TestTransportCanCallItsClientInABurst(t *testing.T) {
	for name, consult := range map[string]func(request context.Context, c *client.Client) error{
		"to read": func(request context.Context, c *client.Client) error {
			_, err := c.Get(request, "g")
			return err
		},
		"in another goroutine": func(request context.Context, c *client.Client) (err error) {
			together(1, func(int) { _, err = c.Get(request, "g") })
			return err
		},
		"to add": func(request context.Context, c *client.Client) error {
			_, err := c.Counter("g", "n").Add(request, 1)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := &busyCluster{distance: time.Millisecond}
				var c *client.Client
				c = dialTwo(t, roundTripper(func(r *http.Request) (*http.Response, error) {
					if r.URL.Query().Has("consistency") {
						time.Sleep(time.Millisecond) // lets the other calls take all the room
						if err := consult(r.Context(), c); err != nil {
							return nil, err
						}
					}
					return cluster.RoundTrip(r)
				}), client.WithTimeout(2*time.Second), client.WithCoalescing(time.Millisecond))
				var failed atomic.Int64
				begun := time.Now()
				together(600, func(int) {
					if _, err := c.GetStale(t.Context(), "g"); err != nil {
						failed.Add(1)
					}
				})
				if took := time.Since(begun); failed.Load() > 0 || took > 100*time.Millisecond || took < 3*time.Millisecond {
					t.Errorf("%d calls have failed in %v of virtual time", failed.Load(), took)
				}
			})
		})
	}
}
