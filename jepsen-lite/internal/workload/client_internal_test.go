package workload

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"tally/jepsen-lite/history"
)

// TestChangeWithoutBodyIsNotRepeated: if net/http repeated a change and could not connect, the change
// would count as never sent.
func TestChangeWithoutBodyIsNotRepeated(t *testing.T) {
	var received atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Idempotency-Key") == "k" && received.Add(1) == 2 {
			panic(http.ErrAbortHandler) // on a connection that was used before
		}
	}))
	defer server.Close()
	for range 2 {
		request, err := newRequest(t.Context(), server.URL, &history.Op{Kind: history.Release, Key: "k", Parts: []history.Part{{Group: "g", Hold: "h"}}})
		if err != nil {
			t.Fatal(err)
		}
		if response, err := server.Client().Do(request); err == nil {
			response.Body.Close()
		}
	}
	if got := received.Load(); got != 2 {
		t.Errorf("the node received %d requests, want 2", got)
	}
}
