package client_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
)

// backup returns a reply with the content and its checksum.
func backup(content string) string {
	sum := sha256.Sum256([]byte(content))
	return content + string(sum[:])
}

func send(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(body)) }
}

func TestBackup(t *testing.T) {
	whole := backup(strings.Repeat("state", 50_000))
	busy := refuse(counter.Overloaded, nil)
	for name, test := range map[string]struct {
		steps []http.HandlerFunc
		want  string // in the error, "" for none
		is    error
	}{
		"whole":        {[]http.HandlerFunc{send(whole)}, "", nil},
		"second node":  {[]http.HandlerFunc{busy, send(whole)}, "", nil},
		"truncated":    {[]http.HandlerFunc{send(whole[:len(whole)-1])}, "checksum is wrong", nil},
		"empty":        {[]http.HandlerFunc{send("")}, "checksum is wrong", nil},
		"damaged":      {[]http.HandlerFunc{send("S" + whole[1:])}, "checksum is wrong", nil},
		"broken":       {[]http.HandlerFunc{func(w http.ResponseWriter, r *http.Request) { send(whole)(w, r); panic(http.ErrAbortHandler) }}, "incomplete", nil},
		"not allowed":  {[]http.HandlerFunc{refuse(counter.Forbidden, nil)}, "as told", counter.Forbidden},
		"then silent":  {[]http.HandlerFunc{busy, hang}, "as told", counter.Overloaded},
		"never begins": {[]http.HandlerFunc{busy}, "as told", counter.Overloaded},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := serve(t, test.steps...)
			var got bytes.Buffer
			timeout := 30 * time.Second // for a busy machine
			if test.is == counter.Overloaded {
				timeout = 2 * time.Second // these try until the time is over
			}
			err := dial(t, within(timeout), server).Backup(context.Background(), &got)
			switch {
			case test.want == "" && (err != nil || got.String() != whole):
				t.Errorf("got %d bytes: %v", got.Len(), err)
			case test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)):
				t.Errorf("got %v, want %s", err, test.want)
			case test.is != nil && !errors.Is(err, test.is):
				t.Errorf("got %v, want %v", err, test.is)
			}
		})
	}
}

func TestStaleBackup(t *testing.T) {
	server := serve(t, send(backup("state")))
	if err := dial(t, nil, server).BackupStale(context.Background(), &bytes.Buffer{}); err != nil {
		t.Error(err)
	}
	if uri := server.requests()[0].uri; uri != "/v1/backup?consistency=stale" {
		t.Errorf("asked for %s", uri)
	}
	silent := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	err := dial(t, within(50*time.Millisecond), serve(t, silent)).BackupStale(context.Background(), &bytes.Buffer{})
	if !errors.Is(err, client.ErrUnreachable) {
		t.Errorf("got %v", err)
	}
}

func TestBackupLeavesANodeThatHangs(t *testing.T) {
	for name, first := range map[string]http.HandlerFunc{
		"before its reply": hang,
		"within an error": func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
			_ = http.NewResponseController(w).Flush()
			hang(w, r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			steps := &script{steps: []http.HandlerFunc{first, send(backup("state"))}}
			a, b := serve(t, steps.ServeHTTP), serve(t, steps.ServeHTTP)
			if err := dial(t, within(10*time.Second), a, b).Backup(t.Context(), &bytes.Buffer{}); err != nil {
				t.Error(err)
			}
			if len(a.requests()) != 1 || len(b.requests()) != 1 {
				t.Errorf("the nodes got %d and %d requests", len(a.requests()), len(b.requests()))
			}
		})
	}
}
