package load

import (
	"math/rand/v2"
	"sync"
	"time"
)

// schedule decides when the requests of an open loop are due, independently of
// whether a worker is free.
type schedule struct {
	even  bool
	mean  float64 // interval in nanoseconds
	start time.Time

	mu   sync.Mutex
	rand *rand.Rand
	at   float64 // when the last request was due, in nanoseconds after start
}

func newSchedule(c Config, start time.Time) *schedule {
	return &schedule{
		even:  c.Even,
		mean:  float64(time.Second) / c.Rate,
		start: start,
		rand:  rand.New(rand.NewPCG(c.Seed, 0)),
	}
}

// next returns when the next request is due, or false if that is at or after end.
func (s *schedule) next(end time.Time) (due time.Time, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	interval := s.mean
	if !s.even {
		interval *= s.rand.ExpFloat64()
	}
	s.at += interval
	if s.at >= float64(end.Sub(s.start)) { // a float64, because a low rate overflows time.Duration
		return end, false
	}
	return s.start.Add(time.Duration(s.at)), true
}
