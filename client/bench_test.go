package client_test

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"tally/client"
)

// BenchmarkSharedCalls measures the client's part of a call, with a node that only answers.
func BenchmarkSharedCalls(b *testing.B) {
	for name, test := range map[string]struct {
		result string
		call   func(c *client.Client) error
	}{
		"Increase": {`{"revision":7,"results":[{"group":"g","counters":{"n":1}}]}`, func(c *client.Client) error {
			_, err := plusOne(b.Context(), c, "g")
			return err
		}},
		"Get": {`{"group":"g","revision":7,"modRevision":7,"counters":{"n":1}}`, func(c *client.Client) error {
			_, err := c.Get(b.Context(), "g")
			return err
		}},
	} {
		node := roundTripper(func(r *http.Request) (*http.Response, error) {
			reply := test.result
			if r.URL.Path == "/v1/bulk" || r.URL.Path == "/v1/query" {
				body, _ := io.ReadAll(r.Body)
				reply = `{"results":[` + strings.Repeat(test.result+",", bytes.Count(body, []byte(`"group"`))-1) + test.result + "]}"
			}
			time.Sleep(time.Millisecond)
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(reply))}, nil
		})
		b.Run(name, func(b *testing.B) {
			c, err := client.New(nil, client.WithoutDiscovery(), client.WithSharing(), client.WithHTTPClient(&http.Client{Transport: node}))
			must(err)
			defer func() { must(c.Close()) }()
			b.ReportAllocs()
			b.SetParallelism(256)
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					must(test.call(c))
				}
			})
		})
	}
}
