package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"tally/client"
)

func TestAdviceNamesTheTimeoutForASlowLink(t *testing.T) {
	got := explain(errors.Join(client.ErrUnreachable, context.DeadlineExceeded), false)
	if got.code != exitUnreachable || !strings.Contains(got.next, "--timeout") {
		t.Errorf("got %+v", got)
	}
}

// Only commands that take --idempotency-key advise it after an unknown outcome.
func TestAdviceNamesNoMissingKey(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"id":"c","node":"n1","members":[{"id":"n1"}]}`))
	}))
	t.Cleanup(node.Close)
	for line, want := range map[string]bool{
		"increase a b": true, "confirm a b": true, "batch": true,
		"delete --prefix a": false, "bench --time 500ms --warmup 0 --concurrency 1": false,
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			var out strings.Builder
			p := &program{Stdin: strings.NewReader(`[{"op":"delete","group":"a","all":true}]`), Stdout: &out, Stderr: &out}
			code := p.Run(t.Context(), strings.Fields(line+" --timeout 1s -e "+node.URL))
			if code != exitUnknown || strings.Contains(out.String(), "--idempotency-key") != want {
				t.Errorf("exit code %d: %s", code, &out)
			}
		})
	}
}

func TestInterruptWhileABackupIsRead(t *testing.T) {
	for _, line := range []string{"backup --check -", "restore - --copy --data-dir " + t.TempDir()} {
		stalled, writer := io.Pipe()
		t.Cleanup(func() { _ = writer.Close() })
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		var out strings.Builder
		p := &program{Stdin: stalled, Stdout: &out, Stderr: &out}
		if code := p.Run(ctx, strings.Fields(line)); code != exitInterrupted {
			t.Errorf("%s: exit code %d: %s", line, code, &out)
		}
	}
}
