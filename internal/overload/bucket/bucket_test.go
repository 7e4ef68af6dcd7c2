package bucket_test

import (
	"testing"
	"time"

	"tally/internal/overload/bucket"
)

func TestBucket(t *testing.T) {
	const cost, size = time.Second, 3 * time.Second
	var b bucket.Bucket
	now := time.Unix(1_800_000_000, 0)
	takeAfter := func(delays ...time.Duration) {
		t.Helper()
		for i, want := range delays {
			if got := b.Delay(now, cost, size); got != want {
				t.Errorf("token %d comes after %v, want %v", i, got, want)
			}
			b.Take(now, cost)
		}
	}
	takeAfter(0, 0, 0, cost, 2*cost)
	b.Refund(cost)
	takeAfter(2 * cost)
	now = now.Add(time.Hour) // it fills only up to its size
	takeAfter(0, 0, 0, cost)
}
