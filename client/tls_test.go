package client_test

import (
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
)

// TestCAFile: with a CA file, the client uses TLS and trusts only that authority.
func TestCAFile(t *testing.T) {
	const reading = `{"group":"room","revision":5,"modRevision":4,"counters":{"a":1}}`
	node := httptest.NewTLSServer(ok(reading))
	defer node.Close()
	plain := serve(t, ok(reading))
	caFile := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	address := strings.TrimPrefix(node.URL, "https://")
	var calls sync.WaitGroup // those that fail take all of their time
	for name, test := range map[string]struct {
		endpoint string
		options  []client.Option
		want     string // in the error, "" for none
	}{
		"the authority":                 {address, []client.Option{client.WithCAFile(caFile)}, ""},
		"the authority, with a URL":     {node.URL, []client.Option{client.WithCAFile(caFile)}, ""},
		"the authorities of the system": {node.URL, nil, "certificate"},
		"a node with TLS, without it":   {"http://" + address, nil, "configure it as https://"},
		"a node without TLS":            {strings.TrimPrefix(plain.URL, "http://"), []client.Option{client.WithCAFile(caFile)}, "HTTP response to HTTPS client"},
	} {
		calls.Go(func() {
			c, err := client.New([]string{test.endpoint}, append(test.options, client.WithoutDiscovery(), client.WithTimeout(3*time.Second))...)
			if err != nil {
				t.Error(err)
				return
			}
			defer func() { _ = c.Close() }()
			_, err = c.Get(t.Context(), "room")
			if (err == nil) != (test.want == "") || err != nil && (!errors.Is(err, client.ErrUnreachable) || !strings.Contains(err.Error(), test.want)) {
				t.Errorf("%s: got %v, want %q", name, err, test.want)
			}
		})
	}
	calls.Wait()
	if n := len(plain.requests()); n > 0 {
		t.Errorf("a node without TLS got %d requests", n)
	}
}

// TestChangeWithoutTLS: a node with TLS certainly did not make a change that was sent without it.
// If a proxy forwards this answer, an earlier attempt of the proxy may have made it.
func TestChangeWithoutTLS(t *testing.T) {
	node := httptest.NewTLSServer(ok(`{}`))
	defer node.Close()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Client sent an HTTP request to an HTTPS server.", http.StatusBadRequest)
	}))
	defer proxy.Close()
	for url, want := range map[string]error{
		"http://" + strings.TrimPrefix(node.URL, "https://"): client.ErrUnreachable,
		proxy.URL: counter.OutcomeUnknown,
	} {
		c, err := client.New([]string{url}, client.WithoutDiscovery(), client.WithTimeout(time.Second))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Increase(t.Context(), "room", map[string]int64{"likes": 1}); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", url, err, want)
		}
		_ = c.Close()
	}
}

// Errors of nodes quote keys, and a key can be any text, such as a line of a log.
func TestRefusalThatMentionsTLS(t *testing.T) {
	const key = "Client sent an HTTP request to an HTTPS server."
	node := serve(t, refuse(counter.OutOfBounds, map[string]any{"key": key, "revision": 7}))
	_, err := dial(t, nil, node).Decrease(t.Context(), "log", map[string]int64{key: 1}, client.Min(0))
	if !errors.Is(err, counter.OutOfBounds) {
		t.Errorf("got %v, want out_of_bounds", err)
	}
}

// TestUnusableCAFile: New fails if the file has no certificate of an authority.
func TestUnusableCAFile(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	transport := client.WithHTTPClient(&http.Client{Transport: http.DefaultTransport})
	for want, options := range map[string][]client.Option{
		"no such file":              {client.WithCAFile(empty + "-not")},
		"has no certificate in PEM": {client.WithCAFile(empty)},
		"TLSClientConfig":           {client.WithCAFile(empty), transport},
	} {
		if _, err := client.New(nil, options...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
