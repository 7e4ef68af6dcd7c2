package admission

import (
	"sync/atomic"
	"time"
)

// The load of a class is the number of its items that wait or hold a place, plus requestLoad for each request.
const (
	requestLoad = 3
	// Below loadMin, a smaller load makes Raft's batches small, and hardly shortens a request.
	loadMin = 256
	// loadMax is four of Raft's largest batches. So many wait only if the cluster is at its capacity.
	loadMax = 4096
	// A class with less than one in loadParts of the load is not the cause of a shortage of CPU.
	loadParts = 4

	// A node is short of CPU if its polls take slowPoll, on average over about pollSamples.
	slowPoll    = time.Millisecond
	pollSamples = 8
	// signLasts bridges the moments between two batches, in which a busy node seems idle.
	signLasts = time.Second
)

// A sign is a condition that holds for a while after it was seen.
type sign struct{ seen atomic.Pointer[time.Time] }

func (s *sign) see(now time.Time) {
	if seen := s.seen.Load(); seen == nil || now.Sub(*seen) >= roundTime { // most calls allocate nothing
		s.seen.Store(new(now))
	}
}

func (s *sign) holds() bool {
	seen := s.seen.Load()
	return seen != nil && time.Since(*seen) < signLasts
}

// loads shows whether requests are slow because they are many.
type loads struct {
	of         [Classes]atomic.Int64
	services   struct{ large, full sign }
	poll       time.Duration // moving average; Controller.mu guards it
	shortOfCPU sign
}

func (r Request) load() int64 {
	items := r.Items
	if !r.Change {
		items /= itemsPerUnit // a read is much cheaper than a change
	}
	return int64(requestLoad + max(1, items))
}

func (l *loads) add(r Request, now time.Time) {
	own := l.of[r.Class].Add(r.load())
	if r.Class != Services || own < loadMin {
		return
	}
	if own*loadParts >= l.total() {
		l.services.large.see(now)
	}
	if own >= loadMax {
		l.services.full.see(now)
	}
}

func (l *loads) total() int64 {
	return l.of[Services].Load() + l.of[Users].Load() + l.of[Visitors].Load()
}

func (l *loads) remove(r Request) { l.of[r.Class].Add(-r.load()) }

func (l *loads) recordPoll(took time.Duration, now time.Time) {
	l.poll += (took - l.poll) / pollSamples
	if l.poll >= slowPoll {
		l.shortOfCPU.see(now)
	}
}

// IsBusy reports whether the requests of services would be faster if services sent fewer.
func (c *Controller) IsBusy() bool {
	l := &c.loads
	return l.services.full.holds() || l.services.large.holds() && l.shortOfCPU.holds()
}

// HasRequests reports whether any request waits for its turn or for the cluster.
func (c *Controller) HasRequests() bool { return c.loads.total() > 0 }
