package main

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/bench/internal/offer"
)

// Only Linux has the viewers' addresses.
func TestFirstTapResumesTLSAndSendsAPreflight(t *testing.T) {
	requests := make(chan string, 10)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- fmt.Sprintf("%s resumed=%t key=%t", r.Method, r.TLS.DidResume, r.Header.Get("Idempotency-Key") != "")
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer server.Close()
	callers := offer.Callers{
		Addrs: []string{server.Listener.Addr().String()}, Action: offer.Like, Viewers: 1, Browsers: true, Patience: time.Minute,
		SecretFile: filepath.Join(t.TempDir(), "secret"), CAFile: filepath.Join(t.TempDir(), "ca"),
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	secret := []byte(strings.Repeat("secret", 10))
	if err := errors.Join(os.WriteFile(callers.CAFile, ca, 0o600), os.WriteFile(callers.SecretFile, secret, 0o600)); err != nil {
		t.Fatal(err)
	}
	c := &crowd{Callers: callers}
	if err := c.prepare(); err != nil {
		t.Fatal(err)
	}
	defer c.viewers[0].disconnect()
	for range 2 {
		if outcome, _, err := c.tap(0); outcome != offer.Done {
			t.Fatal(err)
		}
	}
	var got []string
	for len(requests) > 0 {
		got = append(got, <-requests)
	}
	want := []string{"GET resumed=false key=false", "OPTIONS resumed=true key=false", "POST resumed=true key=true", "POST resumed=true key=true"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
