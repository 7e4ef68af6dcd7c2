package client_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
)

// consulting is a transport that reads through its own client before each change.
type consulting struct {
	next  http.RoundTripper
	calls *client.Client
}

func (c *consulting) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPost {
		time.Sleep(time.Millisecond) // lets the other changes take all the room
		if _, err := c.calls.Get(r.Context(), "g"); err != nil {
			return nil, err
		}
	}
	return c.next.RoundTrip(r)
}

func TestTransportCanCallItsClientInABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport := &consulting{next: &busyCluster{distance: time.Millisecond}}
		transport.calls = dialTwo(t, transport, client.WithTimeout(2*time.Second))
		var failed atomic.Int64
		begun := time.Now()
		together(600, func(int) {
			if _, err := transport.calls.Counter("g", "n").Add(t.Context(), 1); err != nil {
				failed.Add(1)
			}
		})
		if took := time.Since(begun); failed.Load() > 0 || took > 100*time.Millisecond {
			t.Errorf("%d calls have failed in %v of virtual time", failed.Load(), took)
		}
	})
}
