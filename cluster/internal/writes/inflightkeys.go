package writes

// inFlightKeys makes a retry with an idempotency key wait while an earlier attempt with the same key
// is in flight, because its result is not known yet. The values are the retries that wait.
type inFlightKeys map[scopedKey][]*proposal

// scopedKey is an idempotency key together with the user that it belongs to.
type scopedKey struct{ user, key string }

// add registers p as the in-flight attempt for its key and reports true. If another attempt is
// already in flight, add queues p behind it and reports false.
func (k inFlightKeys) add(p *proposal) bool {
	p.key = scopedKey{p.mutation.User, p.mutation.IdempotencyKey}
	retries, inFlight := k[p.key]
	if inFlight {
		retries = append(retries, p)
	}
	k[p.key] = retries
	return !inFlight
}

// remove ends the attempt p, and returns the retries that have waited for it.
func (k inFlightKeys) remove(p *proposal) []*proposal {
	retries := k[p.key]
	delete(k, p.key)
	return retries
}
