package service

import (
	"context"
	"sync"
	"time"

	"tally/counter"
	"tally/internal/overload/bucket"
)

// A page that scrolls subscribes far more often than the rate limit allows reads. So the subscriptions
// of sockets are not counted. Instead each rate-limited user has a token bucket on each node, and a
// subscription waits for its tokens.
const (
	// readsPerToken is how many parts, or groups that begin with their state, cost one token. A
	// subscription costs at least one.
	readsPerToken = 10
	// A bucket holds subscribeBurst tokens, and gains one in each subscribeInterval.
	subscribeBurst    = 250
	subscribeInterval = 20 * time.Millisecond
	// subscribeWaitMax is the longest wait. Clients leave a node that takes 5 seconds to answer.
	subscribeWaitMax = 3 * time.Second
	// bucketsAgeMax is how long after the first bucket all are removed, so that a quiet node does not
	// keep the names of deleted users.
	bucketsAgeMax = 12 * time.Hour
)

// subscriptionPace has the buckets of the users.
type subscriptionPace struct {
	// young replaces old when all buckets of old are full.
	mu         sync.Mutex
	young, old map[string]bucket.Bucket
	born       time.Time // when young was made
}

// reserve takes tokens, and returns how long the user must wait for them. It takes none if that is
// longer than subscribeWaitMax.
func (p *subscriptionPace) reserve(user string, tokens int) time.Duration {
	const refill = subscribeBurst * subscribeInterval
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.young == nil {
		time.AfterFunc(bucketsAgeMax, p.clear)
	}
	if now.Sub(p.born) > refill+subscribeWaitMax {
		p.young, p.old, p.born = map[string]bucket.Bucket{}, p.young, now
	}
	b, ok := p.young[user]
	if !ok {
		b = p.old[user]
	}
	cost := time.Duration(tokens) * subscribeInterval
	wait := b.Delay(now, cost, refill)
	if wait <= subscribeWaitMax {
		b.Take(now, cost)
		p.young[user] = b
	}
	return wait
}

func (p *subscriptionPace) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.young, p.old, p.born = nil, nil, time.Time{}
}

// keepPace waits until the caller may start a subscription with so many first reads. Callers that
// are not on a socket never wait.
func (s *Service) keepPace(ctx context.Context, c *Caller, reads int) *counter.Error {
	if c.session == nil || s.config.FreeReads || !c.counted().UnderLimit() {
		return nil
	}
	wait := s.subscriptions.reserve(c.Principal.User, max(1, (reads+readsPerToken-1)/readsPerToken))
	if wait <= 0 {
		return nil
	}
	if wait > subscribeWaitMax {
		refusal := counter.Errorf(counter.RateLimited, "you subscribe faster than this node allows; subscribe again after \"retryAfter\"")
		refusal.RetryAfter = wait - subscribeWaitMax
		return refusal
	}
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		return disconnected()
	}
}

// countedForWatch returns the caller whose rate limit pays for the first read of a watch.
func (c *Caller) countedForWatch() counter.Caller {
	if c.session != nil {
		return counter.Caller{}
	}
	return c.counted()
}
