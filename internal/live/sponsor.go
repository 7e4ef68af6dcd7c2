package live

import (
	"net/netip"
	"time"

	"tally/counter"
	"tally/internal/admission"
)

const (
	// UserPresencesMax is in how many counters a rate-limited user can be present on one node. It
	// bounds the user's changes that the rate limit does not count.
	UserPresencesMax = 20
	// userRenewalsMax is how many renewals per second that can take. Each address may cause at least as
	// many, so that a single page always works.
	userRenewalsMax = int(UserPresencesMax * renewalsPerTTL * time.Second / counter.ExpiryMin)
)

// Sponsor is the caller towards whose limits a presence counts.
type Sponsor struct {
	Class admission.Class
	// User is "" unless the caller has a rate limit.
	User string
	// AddressRenewalsMax is how many renewals per second all sponsors with this Address may cause
	// together. 0 means no limit. The first presence of a User counts, but is never refused.
	Address            netip.Addr
	AddressRenewalsMax int
}

// charges counts what the leases cost their sponsors.
type charges struct {
	leases   map[string]int       // by user
	renewals map[netip.Addr]int64 // per hour, so that a long ttl is not rounded to nothing
}

func newCharges() charges {
	return charges{leases: map[string]int{}, renewals: map[netip.Addr]int64{}}
}

func renewalsPerHour(ttlMs int64) int64 { return renewalsPerTTL * time.Hour.Milliseconds() / ttlMs }

// add counts a new lease, or returns counter.TooManyWatchers.
func (c charges) add(s Sponsor, ttlMs int64) *counter.Error {
	const secondsPerHour = 3600
	renewalsMax := max(s.AddressRenewalsMax, userRenewalsMax)
	isFirst := s.User != "" && c.leases[s.User] == 0 // the address's limit on streams bounds these
	switch {
	case s.User != "" && c.leases[s.User] == UserPresencesMax:
		return tooManyLeases("a user can be present in %d counters on one node; end other streams", UserPresencesMax)
	case s.AddressRenewalsMax > 0 && !isFirst && c.renewals[s.Address]+renewalsPerHour(ttlMs) > int64(renewalsMax)*secondsPerHour:
		return tooManyLeases("the presence of the visitors at one address may need %d renewals per second on one node; use a longer ttl, end other streams, or raise --address-requests-max", renewalsMax)
	}
	c.change(s, 1, renewalsPerHour(ttlMs))
	return nil
}

// remove undoes add.
func (c charges) remove(s Sponsor, ttlMs int64) { c.change(s, -1, -renewalsPerHour(ttlMs)) }

func (c charges) change(s Sponsor, leases int, renewals int64) {
	if s.User != "" {
		addTo(c.leases, s.User, leases)
	}
	if s.AddressRenewalsMax > 0 {
		addTo(c.renewals, s.Address, renewals)
	}
}

func addTo[K comparable, N int | int64](counts map[K]N, key K, n N) {
	counts[key] += n
	if counts[key] == 0 {
		delete(counts, key)
	}
}

func tooManyLeases(format string, limit int) *counter.Error {
	err := counter.Errorf(counter.TooManyWatchers, format, limit)
	err.RetryAfter = linger
	return err
}
