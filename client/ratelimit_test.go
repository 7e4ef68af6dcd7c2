package client_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/server/servertest"
)

// These tests cover the cases that Example_rateLimit does not print.

// callLimiter returns the status and the Retry-After of one call.
func callLimiter(ctx context.Context, c *client.Client, failOpen bool, limits ...rateLimit) (status, seconds int) {
	next := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	limiter := rateLimiter{tally: c, limits: limits, failOpen: failOpen, log: slog.New(slog.DiscardHandler), next: next}
	response := httptest.NewRecorder()
	limiter.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
	seconds, _ = strconv.Atoi(response.Header().Get("Retry-After"))
	return response.Code, seconds
}

func TestExampleLimiterTellsWhenToRetry(t *testing.T) {
	node := servertest.Start(t)
	limits := []rateLimit{{name: "hour", calls: 2, window: time.Hour, sliding: true}, {name: "day", calls: 3, window: 24 * time.Hour}}
	hungUp, cancel := context.WithCancel(t.Context())
	cancel()
	// The limiter's clock does not advance, so it measures each Retry-After from the start of the test.
	for i, step := range []struct{ advance, retryAt time.Duration }{
		{0, 0},
		{30 * time.Minute, 0},
		{0, time.Hour},
		{0, time.Hour},
		{30 * time.Minute, 0}, // the refused calls have not used up the day's limit
		{time.Hour, 24 * time.Hour},
		{22 * time.Hour, 0},
	} {
		node.Advance(step.advance)
		want := http.StatusOK
		if step.retryAt > 0 {
			want = http.StatusTooManyRequests
		}
		status, seconds := callLimiter(hungUp, node.Client(), true, limits...)
		if status != want || (time.Duration(seconds)*time.Second).Round(10*time.Minute) != step.retryAt {
			t.Fatalf("call %d: status %d with a Retry-After of %d s, want %d with %v", i, status, seconds, want, step.retryAt)
		}
	}
}

func TestExampleLimiterSurvivesEveryError(t *testing.T) {
	for _, info := range counter.Codes() {
		if info.Code == counter.OutOfBounds {
			continue
		}
		for failOpen, want := range map[bool]int{true: http.StatusOK, false: http.StatusServiceUnavailable} {
			synctest.Test(t, func(t *testing.T) {
				c := dialTwo(t, &script{steps: slices.Repeat([]http.HandlerFunc{refuse(info.Code, nil)}, 1000)})
				if status, _ := callLimiter(t.Context(), c, failOpen, rateLimit{name: "hour", calls: 1, window: time.Hour}); status != want {
					t.Errorf("after %s, the status is %d, want %d", info.Code, status, want)
				}
			})
		}
	}
}
