package redisapi

import (
	"maps"
	"sync"
	"time"

	"tally/counter"
	"tally/internal/overload/bucket"
)

const (
	// A user's stored replies may together exceed their usual size by allowanceBytes, which is room for
	// twenty of the largest replies. An allowance that is used up returns gradually within
	// allowancePeriod. The idempotency table keeps a reply for about that long, so the allowance adds
	// about twice allowanceBytes to what the user can keep there.
	allowanceBytes  = 20 * onceReplyBytesMax
	allowancePeriod = 10 * time.Minute
)

// allowances lets a user store a burst of large replies to TALLY.ONCE, but not one with every call.
// Only the leader counts them, so a new leader starts with full allowances.
type allowances struct {
	mu      sync.Mutex
	buckets map[string]bucket.Bucket // by user
	swept   time.Time                // when the full buckets were last removed
}

// take uses up bytes of the user's allowance, or returns counter.RateLimited if too few are left.
func (a *allowances) take(user string, bytes int) *counter.Error {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	a.sweep(now)
	b, cost := a.buckets[user], time.Duration(bytes)*allowancePeriod/allowanceBytes
	if b.Delay(now, cost, allowancePeriod) > 0 {
		return counter.Errorf(counter.RateLimited, "you have stored too many large replies to TALLY.ONCE; nothing was changed; try again in a minute, or read outside the transaction")
	}
	if a.buckets == nil {
		a.buckets = map[string]bucket.Bucket{}
	}
	b.Take(now, cost)
	a.buckets[user] = b
	return nil
}

// sweep forgets the users whose allowance is full again, once in each allowancePeriod.
func (a *allowances) sweep(now time.Time) {
	if now.Sub(a.swept) < allowancePeriod {
		return
	}
	maps.DeleteFunc(a.buckets, func(_ string, b bucket.Bucket) bool { return b.Delay(now, allowancePeriod, allowancePeriod) == 0 })
	a.swept = now
}
