package wire_test

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"tally/bench/internal/wire"
)

// TestConnectionsReconnect: a refused request or a lost connection does not affect the next
// request.
func TestConnectionsReconnect(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/refused":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/lost":
			panic(http.ErrAbortHandler)
		}
		_, _ = io.WriteString(w, "done")
	}))
	defer server.Close()
	paths := []string{"/", "/refused", "/", "/lost", "/"}
	request := func(number int) []byte { return wire.HTTPRequest(http.MethodPost, paths[number], "{}") }
	send := wire.Over([]string{server.Listener.Addr().String()}, 1, request, wire.ReadHTTP)
	for number, path := range paths {
		if err := send(t.Context(), number); (err == nil) != (path == "/") {
			t.Errorf("request %d of %s: %v", number, path, err)
		}
	}
}

func TestReadRedis(t *testing.T) {
	for reply, good := range map[string]bool{
		":12\r\n": true, "$2\r\n12\r\n": true, "*2\r\n$1\r\na\r\n$1\r\n7\r\n": true,
		"-ERR wrong type\r\n": false, ":1": false, "$-1\r\n": false, "*0\r\n": false, "*2\r\n:1\r\n": false,
	} {
		r := bufio.NewReader(strings.NewReader(reply))
		if err := wire.ReadRedis(r); (err == nil) != good || r.Buffered() > 0 {
			t.Errorf("%q: %v", reply, err)
		}
	}
}
