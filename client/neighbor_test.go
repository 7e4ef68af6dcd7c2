package client_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
)

// delayedByOthers is a node that answers every request after a delay, however little a client sends.
type delayedByOthers struct{ delay time.Duration }

func (n delayedByOthers) RoundTrip(r *http.Request) (*http.Response, error) {
	_, reply := successOf(r)
	if !pass(r.Context(), n.delay) {
		return nil, r.Context().Err()
	}
	header := http.Header{"X-Tally-Delay": {fmt.Sprint(n.delay.Milliseconds(), "ms")}}
	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(strings.NewReader(reply))}, nil
}

func TestSmallClientBesideABulkJob(t *testing.T) {
	const calls, interval = 4000, 5 * time.Millisecond
	for _, delay := range []time.Duration{700 * time.Millisecond, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := dialTwo(t, delayedByOthers{delay}, client.WithSharing())
			var failed atomic.Int64
			together(calls, func(i int) {
				time.Sleep(time.Duration(i) * interval)
				if _, err := plusOne(t.Context(), c, "g"); err != nil {
					failed.Add(1)
				}
			})
			if failed.Load() > 0 {
				t.Errorf("%d of %d calls failed with a delay of %v", failed.Load(), calls, delay)
			}
		})
	}
}
