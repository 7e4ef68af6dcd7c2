package client_test

import (
	"net/http"
	"path"
	"testing"
	"time"

	"tally/client"
	"tally/internal/testkit/clustertest"
)

// decodingProxy decodes and cleans each path, as nginx does if proxy_pass ends with a slash.
func decodingProxy(next http.RoundTripper) roundTripper {
	return func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = path.Clean(r.URL.Path), ""
		return next.RoundTrip(r)
	}
}

func TestGroupIsReadableBehindAProxyThatDecodesPaths(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		direct := dialCluster(t, c, "client").Transport()
		calls := dialCluster(t, c, "client", client.WithHTTPClient(&http.Client{Transport: decodingProxy(direct)}))
		for _, group := range []string{"blog/post", "/blog//post/", "blog/../post", "a b+%2F&/", "-"} {
			_, err := plusOne(t.Context(), calls, group, client.Hold("h"), client.TTL(time.Minute))
			must(err)
			if reading, err := calls.Get(t.Context(), group, "n"); err != nil || len(reading.Counters) != 1 {
				t.Errorf("reading %q: got %+v, %v", group, reading, err)
			}
			holds := 0
			for _, err := range calls.Holds(t.Context(), group) {
				if err == nil {
					holds++
				}
			}
			if holds != 1 {
				t.Errorf("%q has %d holds, want 1", group, holds)
			}
			for event, err := range calls.Watch(t.Context(), group, client.Keys("n")) {
				if err != nil || event.Reset == nil || len(event.Reset.Counters) != 1 {
					t.Errorf("watching %q: got %+v, %v", group, event, err)
				}
				break
			}
		}
	})
}
