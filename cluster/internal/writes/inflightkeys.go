package writes

import (
	"sync"

	"tally/counter"
)

// inFlightKeys makes a retry with an idempotency key wait while an earlier attempt with
// the same key is in flight. The result is unknown until that attempt is applied.
//
// It is shared by two goroutines: Proposer.Run adds attempts, and Proposer.Answer completes them.
type inFlightKeys struct {
	wake chan struct{} // capacity 1; signalled when retries are released

	mu       sync.Mutex
	waiting  map[scopedKey][]*proposal // retries, by the key of the attempt in flight
	released []*proposal               // retries whose earlier attempt is completed
}

// scopedKey is an idempotency key together with the user that it belongs to.
type scopedKey struct{ user, key string }

func keyOf(m *counter.Mutation) scopedKey { return scopedKey{m.User, m.IdempotencyKey} }

func newInFlightKeys() *inFlightKeys {
	return &inFlightKeys{wake: make(chan struct{}, 1), waiting: map[scopedKey][]*proposal{}}
}

// add registers p as the in-flight attempt for its key and reports true. If another attempt is
// already in flight, add queues p behind it and reports false.
func (k *inFlightKeys) add(p *proposal) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	key := keyOf(p.mutation)
	waiting, inFlight := k.waiting[key]
	if inFlight {
		k.waiting[key] = append(waiting, p)
		return false
	}
	k.waiting[key] = nil
	return true
}

// remove releases the retries that wait for p. p must be completed.
func (k *inFlightKeys) remove(p *proposal) {
	if !p.hasKey() {
		return
	}
	k.mu.Lock()
	key := keyOf(p.mutation)
	waiting := k.waiting[key]
	delete(k.waiting, key)
	k.released = append(k.released, waiting...)
	k.mu.Unlock()
	if len(waiting) == 0 {
		return
	}
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// takeReleased returns the retries that were released since the last call.
func (k *inFlightKeys) takeReleased() []*proposal {
	k.mu.Lock()
	defer k.mu.Unlock()
	released := k.released
	k.released = nil
	return released
}
