package cluster

import (
	"context"

	"tally/counter"
)

// retry repeats a request until it succeeds, is refused, or ctx ends. A definite refusal does not
// end the retries if another leader may accept the request.
//
// After an attempt with an unknown outcome, retry continues only if repeatable is true. If a later
// attempt is refused, retry still reports an unknown outcome, unless isFinal says that the refusal
// applies to all attempts.
func (l *leadership) retry(ctx context.Context, repeatable bool, isFinal func(*counter.Error) bool, attempt func() *counter.Error) *counter.Error {
	var unknown *counter.Error // error of an earlier attempt that may have succeeded
	for {
		change := l.change()
		err := attempt()
		switch {
		case err == nil:
			return nil
		case !err.Definite() && repeatable:
			unknown = err
		case worthRetrying(err):
		case unknown != nil && !isFinal(err):
			return unknown
		default:
			return err
		}
		if l.wait(ctx, change) != nil {
			if unknown != nil {
				return unknown
			}
			return l.noLeader(err)
		}
	}
}

// worthRetrying reports whether the error is definite and another leader, or the same one a
// moment later, may accept the request.
func worthRetrying(err *counter.Error) bool {
	return err.Code == counter.NotLeader || err.Code == counter.NoLeader
}

// isFinal reports whether the error comes from the state machine and therefore holds for
// every attempt with the same idempotency key. An expired key is an exception: an
// earlier attempt may have been applied before its result was forgotten.
func isFinal(err *counter.Error) bool {
	return err.Revision != 0 && err.Code != counter.IdempotencyKeyExpired
}
