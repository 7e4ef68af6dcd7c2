package watching

import (
	"time"

	"tally/internal/overload/bucket"
)

// paceBurst is how many replies may follow each other without delay after a quiet time.
const paceBurst = 10

// Pacer limits a watch to one reply per interval on average. Each reply carries all pending events.
// It is a token bucket: each interval without a reply allows one more reply without delay, up to
// paceBurst. A fixed interval would delay every event that comes soon after another: one in six at
// 8 events per second.
//
// A stream has a pacer of its own. The long polls of a connection share one, because
// HTTP/1.1 has one request at a time. The zero value is a full bucket.
type Pacer struct{ replies bucket.Bucket }

// delay returns how long the next reply must wait, at most one interval.
func (p *Pacer) delay(now time.Time, interval time.Duration) time.Duration {
	return min(p.replies.Delay(now, interval, paceBurst*interval), interval)
}

// replied records a reply.
func (p *Pacer) replied(now time.Time, interval time.Duration) {
	p.replies.Take(now, interval)
}
