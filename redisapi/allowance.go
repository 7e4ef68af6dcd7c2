package redisapi

import (
	"sync"
	"time"

	"tally/counter"
)

const (
	// A user's stored replies may together exceed their usual size by allowanceBytes in each
	// allowancePeriod. That is room for two of the largest replies, and adds less than 1.5 MiB to
	// what the user can keep in the idempotency table.
	allowanceBytes  = 2 * onceReplyBytesMax
	allowancePeriod = time.Minute
)

// allowances lets a user store an occasional large reply to TALLY.ONCE, but not one with every call.
// Only the leader counts them, so a new leader starts with full allowances.
type allowances struct {
	mu    sync.Mutex
	began time.Time      // of the current period
	used  map[string]int // bytes, by user
}

// take uses up bytes of the user's allowance, or returns counter.RateLimited if too few are left.
func (a *allowances) take(user string, bytes int) *counter.Error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.began) >= allowancePeriod {
		a.began, a.used = time.Now(), map[string]int{}
	}
	if a.used[user]+bytes > allowanceBytes {
		return counter.Errorf(counter.RateLimited, "you have stored too many large replies to TALLY.ONCE; nothing was changed; try again in a minute, or read outside the transaction")
	}
	a.used[user] += bytes
	return nil
}
