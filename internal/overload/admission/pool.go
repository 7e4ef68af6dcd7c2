package admission

import "sync"

// reserveParts makes the reserve of a pool a quarter of its limit.
const reserveParts = 4

// A Pool counts a resource that callers keep for as long as they like, such as watches or the memory of
// unfinished uploads. It keeps visitors from locking out users, and both from locking out services.
//
// A caller may fill the pool up to its limit. The first Reserve units that each lower class holds are not
// counted against the caller. So users and services each have a reserve on top of the limit, and a pool
// that only one class uses is a plain limit.
//
// Its methods are safe for concurrent use.
type Pool struct {
	// Reserve may be lowered before the pool is used.
	Reserve int64

	limit int64

	mu    sync.Mutex
	taken [Classes]int64
}

// NewPool returns an empty pool. A limit of 0 means that there is none.
func NewPool(limit int64) *Pool {
	return &Pool{limit: limit, Reserve: (limit + reserveParts - 1) / reserveParts}
}

// Take counts n more units for a class. It returns false and counts nothing if they do not fit.
func (p *Pool) Take(class Class, n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	counted := n
	for other, taken := range p.taken {
		if isLower := Class(other) > class; isLower {
			taken = max(0, taken-p.Reserve)
		}
		counted += taken
	}
	if p.limit != 0 && counted > p.limit {
		return false
	}
	p.taken[class] += n
	return true
}

// Release returns n units that Take has counted for the same class.
func (p *Pool) Release(class Class, n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken[class] -= n
}

// Taken returns how many units a class and all lower classes hold.
func (p *Pool) Taken(highest Class) (total int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, taken := range p.taken[highest:] {
		total += taken
	}
	return total
}
