package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestChoose(t *testing.T) {
	if chosen, err := choose(redisWorks(), []string{"hincrby-64x16", "hincrby-64x1"}); err != nil || names(chosen) != "hincrby-64x16, hincrby-64x1" {
		t.Errorf("%v, %v", chosen, err)
	}
	if _, err := choose(works(), []string{"increase"}); err == nil || !strings.Contains(err.Error(), "increase-64") {
		t.Errorf("an unknown work: %v", err)
	}
}

func TestStreamsCountEvents(t *testing.T) {
	sent := time.Now().Add(-time.Hour).UnixNano()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, "retry: 1000\n\nid: 1\ndata: {\"events\":[{\"type\":\"reset\",\"counters\":{}}]}\n\n"+
			"id: 2\ndata: {\"events\":[{\"value\":%d,\"timeMs\":1},%s{\"value\":%d}]}\n\n", sent, strings.Repeat(" ", 100_000), sent)
	}))
	defer server.Close()
	s, err := openWatchers(t.Context(), server.Listener.Addr().String(), 3, func(int) string { return "/" })
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	if err := s.await(t.Context(), 6); err != nil {
		t.Error(err)
	}
	if delay := s.delays.Summary().Max; delay < time.Hour || delay > 2*time.Hour {
		t.Errorf("the delay is %v, want an hour", delay)
	}
}

func TestParseRedisBenchmark(t *testing.T) {
	report, err := parseRedisBenchmark(`"test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms","p99_latency_ms","max_latency_ms"` + "\n" +
		`"HINCRBY","53424.50","1.1","0.2","0.875","2.0","5.055","9.9"` + "\n")
	if err != nil || report.PerSecond != 53424.5 || report.Latency.P50 != 875*time.Microsecond || report.Latency.P99 != 5055*time.Microsecond {
		t.Errorf("%+v, %v", report, err)
	}
	for _, out := range []string{"", "\"rps\"\n\"x\"\n", "\"test\"\n\"1\"\n"} {
		if _, err := parseRedisBenchmark(out); err == nil {
			t.Errorf("%q is accepted", out)
		}
	}
}
