// Package bucket has a token bucket that is one value without a lock, because a node has one for each
// address, user, watch and socket.
//
// Tokens are measured in time: a bucket that gains ten tokens per second and holds 50 has a size of
// 5 s, and a token costs 100 ms.
package bucket

import "time"

// Bucket is a token bucket. The zero value is full.
type Bucket struct{ fullAt time.Time }

// Delay returns how long it takes until a bucket of this size can pay the cost. It is 0 if it can now.
func (b Bucket) Delay(now time.Time, cost, size time.Duration) time.Duration {
	return max(0, b.missing(now)+cost-size)
}

// Take pays the cost, even if the bucket goes into debt.
func (b *Bucket) Take(now time.Time, cost time.Duration) { b.fullAt = now.Add(b.missing(now) + cost) }

// Refund returns what Take has paid.
func (b *Bucket) Refund(cost time.Duration) { b.fullAt = b.fullAt.Add(-cost) }

func (b Bucket) missing(now time.Time) time.Duration { return max(0, b.fullAt.Sub(now)) }
