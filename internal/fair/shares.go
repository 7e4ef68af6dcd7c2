package fair

import (
	"sync"

	"tally/counter"
)

// Shares divides a limited resource, such as memory, among callers. A rate-limited user gets at
// most userMax, so that one user cannot exhaust the resource.
type Shares struct {
	max, userMax int64 // 0: no limit

	mu    sync.Mutex
	taken int64
	users map[string]int64 // amount reserved by each rate-limited user
}

// NewShares returns a resource of max units. A limit of 0 means none.
func NewShares(max, userMax int64) *Shares {
	return &Shares{max: max, userMax: userMax, users: make(map[string]int64)}
}

// Take reserves n units for the caller, or returns false if that would exceed a limit.
func (s *Shares) Take(caller counter.Caller, n int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.max > 0 && s.taken+n > s.max {
		return false
	}
	if caller.UnderLimit() {
		if s.userMax > 0 && s.users[caller.User]+n > s.userMax {
			return false
		}
		s.users[caller.User] += n
	}
	s.taken += n
	return true
}

// Release frees n units that Take has reserved for the same caller.
func (s *Shares) Release(caller counter.Caller, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken -= n
	if !caller.UnderLimit() {
		return
	}
	if s.users[caller.User] -= n; s.users[caller.User] == 0 {
		delete(s.users, caller.User)
	}
}

// Total returns the amount reserved by all callers.
func (s *Shares) Total() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.taken
}
