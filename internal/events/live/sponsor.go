package live

import (
	"net/netip"
	"time"

	"tally/counter"
	"tally/internal/overload/admission"
)

const (
	// UserPresencesMax is in how many counters a rate-limited user can be present on one node. It
	// bounds the user's changes that the rate limit does not count.
	UserPresencesMax = 20
	// userRenewalsMax is how many renewals per second that can take. Each address may cause at least as
	// many, so that a single page always works.
	userRenewalsMax = int(UserPresencesMax * renewalsPerTTL * time.Second / counter.ExpiryMin)
	// crowdedTTL is the shortest ttl of a presence beyond its address's allowance. The address's limit
	// on streams bounds the number of such presences.
	crowdedTTL = 10 * time.Second
)

// Sponsor is the caller towards whose limits a presence counts.
type Sponsor struct {
	Class admission.Class
	// User is "" unless the caller has a rate limit.
	User string
	// AddressRenewalsMax is how many renewals per second all sponsors with this Address may cause
	// together. 0 means no limit. Beyond it, a new presence has a ttl of at least crowdedTTL.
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

// add counts a new lease, and returns its ttl, which can be longer than askedMs. The error is
// counter.TooManyWatchers.
func (c charges) add(s Sponsor, askedMs int64) (ttlMs int64, _ *counter.Error) {
	if s.User != "" && c.leases[s.User] == UserPresencesMax {
		err := counter.Errorf(counter.TooManyWatchers, "a user can be present in %d counters on one node; end other streams", UserPresencesMax)
		err.RetryAfter = linger
		return 0, err
	}
	const secondsPerHour = 3600
	allowance := int64(max(s.AddressRenewalsMax, userRenewalsMax)) * secondsPerHour
	ttlMs = askedMs
	if s.AddressRenewalsMax > 0 && c.renewals[s.Address]+renewalsPerHour(askedMs) > allowance {
		ttlMs = max(askedMs, crowdedTTL.Milliseconds())
	}
	c.change(s, 1, renewalsPerHour(ttlMs))
	return ttlMs, nil
}

// remove undoes add, which has returned ttlMs.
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
