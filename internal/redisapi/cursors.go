package redisapi

import (
	"math/rand/v2"
	"sync"
)

// scansMax is how many recent cursors a node remembers. Each page of a scan has one.
const scansMax = 10_000

// scans maps each SCAN cursor to the last key listed. A Redis cursor is a number, so it cannot hold
// the key itself.
//
// A new cursor evicts the one that was issued scansMax cursors earlier. If that one belongs to another
// caller, it moves to a reserve of the same size. However many pages a caller scans, it therefore adds
// to the reserve only the cursors that others have made, and cannot flush it alone.
type scans struct {
	mu        sync.Mutex
	last      uint64 // the most recently issued cursor
	positions map[uint64]scanPosition
	reserve   []uint64 // cursors, oldest first
}

type scanPosition struct{ owner, key string }

// add returns a cursor that resumes after key. owner is the name in the caller's token.
func (s *scans) add(owner, key string) (cursor uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.positions == nil {
		// With a random start, cursors of other nodes and of earlier processes are unknown here.
		// They stay small, because some clients parse them as floating-point numbers.
		s.last, s.positions = rand.Uint64N(1<<48), map[uint64]scanPosition{}
	}
	s.last++
	s.positions[s.last] = scanPosition{owner, key}
	oldest := s.last - scansMax
	if evicted, found := s.positions[oldest]; found && evicted.owner != owner {
		s.reserve = append(s.reserve, oldest)
	} else {
		delete(s.positions, oldest)
	}
	if len(s.reserve) > scansMax {
		delete(s.positions, s.reserve[0])
		s.reserve = s.reserve[1:]
	}
	return s.last
}

func (s *scans) find(cursor uint64) (key string, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	position, found := s.positions[cursor]
	return position.key, found
}
