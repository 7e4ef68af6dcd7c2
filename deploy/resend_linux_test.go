package deploy

import (
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"tally/internal/testkit/need"
)

// TestProxiesDoNotResendWrites breaks a reused connection after a write has arrived. The response to
// a second attempt could be a definite error, although the first one was applied.
func TestProxiesDoNotResendWrites(t *testing.T) {
	need.Slow(t)
	for name, start := range shippedProxies() {
		for _, write := range []struct{ method, body string }{{"POST", ""}, {"DELETE", ""}, {"POST", "body"}} {
			t.Run(name+" "+write.method+" "+write.body, func(t *testing.T) {
				need.Program(t, name)
				s := siteWithoutNode(t)
				lost := s.startNodeThatLosesResponses()
				start(s)
				s.awaitProxy()
				visitor := s.visitor("127.0.0.1")
				for range 6 { // opens a connection for each of the nodes in the settings
					if err := s.sendWithKey(visitor, write.method, "/v1/groups/g/counters", write.body); err != nil {
						t.Fatal(err)
					}
				}
				if s.sendWithKey(visitor, write.method, "/v1/groups/lost/counters", write.body) == nil {
					t.Error("the write has succeeded without a response")
				}
				if got := lost.Load(); got != 1 {
					t.Errorf("the write has arrived %d times", got)
				}
			})
		}
	}
}

// startNodeThatLosesResponses counts the requests for the group "lost", and closes their connections.
func (s *site) startNodeThatLosesResponses() *atomic.Int64 {
	listener, err := net.Listen("tcp", s.node.HTTPAddr)
	if err != nil {
		s.t.Fatal(err)
	}
	var lost atomic.Int64
	node := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if strings.Contains(r.URL.Path, "/lost/") {
			lost.Add(1)
			panic(http.ErrAbortHandler)
		}
	})}}
	node.Start()
	s.t.Cleanup(node.Close)
	return &lost
}

// sendWithKey returns an error unless the response has the status 200.
func (s *site) sendWithKey(client *http.Client, method, target, body string) error {
	r, err := http.NewRequestWithContext(s.ctx, method, s.url+target, strings.NewReader(body))
	if err != nil {
		return err
	}
	// In lower case, our own transport does not notice the key, and so does not resend the request.
	maps.Copy(r.Header, http.Header{"idempotency-key": {"order-1"}})
	reply, err := client.Do(r)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		return errors.New(reply.Status)
	}
	return nil
}
