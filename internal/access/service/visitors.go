package service

import (
	"net/netip"
	"sync"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/overload/bucket"
)

// Visitors are guests, and callers without a token. They cost nothing to make, so they are limited
// by their address.

const (
	// The times in which an address regains all of Config.AddressRequestsMax and
	// Config.AddressGuestsMax.
	addressRequestsWindow = 5 * time.Second
	addressGuestsWindow   = time.Hour
	// addressesMax is how many addresses a limit remembers.
	addressesMax = 1 << 17
	// groupsPerStream is how many watched groups count as one towards Config.AddressStreamsMax.
	groupsPerStream = 10
)

// Guest returns the name and the token of a new guest. If authenticate is not nil, it returns a new
// token for the guest that authenticate finds.
func (s *Service) Guest(c *Caller, authenticate func() (identity.Principal, error)) (user, token string, refusal *counter.Error) {
	switch {
	case s.config.SignGuest == nil:
		refusal = counter.Errorf(counter.RouteNotFound, "this node has no guests; start it with --guest-secret-file")
	case authenticate == nil:
		refusal = s.guests.take(c)
	default:
		if refusal = s.Admit(c, identity.ReadCounters, authenticate); refusal == nil && !c.Principal.IsVisitor() {
			refusal = counter.Errorf(counter.Forbidden, "only the token of a guest can be renewed; for a new guest, send no token").WithParam("Authorization")
		}
	}
	if refusal != nil {
		return "", "", refusal
	}
	user, token, err := s.config.SignGuest(c.Principal.User)
	return user, token, s.Classify(c, err)
}

// network returns the caller's address, or for IPv6 its /64, because one household has all of that.
func (c *Caller) network() netip.Addr {
	address := c.Address.Unmap()
	prefix, _ := address.Prefix(min(64, address.BitLen()))
	return prefix.Addr()
}

// addressLimit has a token bucket for each address. A bucket holds max calls, and refills in one
// window.
type addressLimit struct {
	max    int // 0: no limit
	window time.Duration
	detail string // of the refusal, with a %d for max

	// When young has half of addressesMax, it replaces old. So only addresses that have been idle
	// meanwhile are forgotten, and no flood locks others out.
	mu         sync.Mutex
	young, old map[netip.Addr]bucket.Bucket
}

// take counts a call, or returns counter.RateLimited.
func (l *addressLimit) take(c *Caller) *counter.Error {
	if l.max == 0 {
		return nil
	}
	address, now := c.network(), time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.young == nil || len(l.young) >= addressesMax/2 {
		l.young, l.old = make(map[netip.Addr]bucket.Bucket), l.young
	}
	b, ok := l.young[address]
	if !ok {
		b = l.old[address]
	}
	cost := l.window / time.Duration(l.max)
	if wait := b.Delay(now, cost, l.window); wait > 0 {
		l.young[address] = b
		refusal := counter.Errorf(counter.RateLimited, l.detail, l.max)
		refusal.RetryAfter = wait
		return refusal
	}
	b.Take(now, cost)
	l.young[address] = b
	return nil
}
