package httpapi

import (
	"sync"

	"tally/counter"
)

// shares divides a limited resource, such as memory, among callers. A rate-limited user gets at
// most userMax, so that one user cannot exhaust the resource.
type shares struct {
	max, userMax int64 // 0: no limit

	mu    sync.Mutex
	taken int64
	users map[string]int64 // amount reserved by each rate-limited user
}

func newShares(max, userMax int64) *shares {
	return &shares{max: max, userMax: userMax, users: make(map[string]int64)}
}

// take reserves n units for the caller, or returns false if that would exceed a limit. Release them
// with giveBack.
func (s *shares) take(caller counter.Caller, n int64) bool {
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

func (s *shares) giveBack(caller counter.Caller, n int64) {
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

// total returns the amount reserved by all callers.
func (s *shares) total() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.taken
}
