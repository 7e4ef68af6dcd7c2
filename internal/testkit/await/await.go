// Package await polls for conditions in tests that run in real time.
package await

import (
	"testing"
	"time"
)

// timeout is long, so that a busy machine does not fail a test.
const timeout = 5 * time.Minute

// True waits until a condition holds. The test fails after five minutes.
func True(t testing.TB, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(timeout); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited %v for %s", timeout, what)
		}
	}
}
