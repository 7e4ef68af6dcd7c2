package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
	"uuid"

	"tally/jepsen-lite/history"
)

// The retry workload increases and decreases a counter, and sends each change one to four times.
type retry struct {
	groups *groups
	repeater
}

func (w *retry) turn(ctx context.Context, c *client) {
	if c.random.IntN(10) == 0 && w.again(ctx, c) {
		return
	}
	attempts := 1 + c.random.IntN(retryAttemptsMax)
	part := history.Part{Kind: history.Increase, Group: w.groups.take(c.lane, attempts)[0], Counters: []history.Counter{{Key: "k", Value: int64(1 + c.random.IntN(9))}}}
	if c.random.IntN(4) == 0 {
		part.Kind = history.Decrease
	}
	op := history.Op{Kind: part.Kind, Parts: []history.Part{part}}
	if attempts == retryAttemptsMax && c.random.IntN(2) == 0 {
		w.shareKey(ctx, c, op)
		return
	}
	w.repeat(ctx, c, op, attempts)
}

// shareKey lets two users send a change with the same idempotency key, and retry it. It must count
// once for each. The users are new, so that they stay below the rate limit.
func (w *retry) shareKey(ctx context.Context, c *client, op history.Op) {
	op.Key = newKey(c.random)
	pair := c.random.Uint32()
	for attempt := range retryAttemptsMax {
		op.User = fmt.Sprintf("pair-%x-%d", pair, attempt%2)
		w.other(c).do(ctx, op)
	}
}

// uuidv7 returns a UUID of version 7 (RFC 9562, section 5.7).
func uuidv7(now time.Time, random *rand.Rand) string {
	var id uuid.UUID
	ms := uint64(now.UnixMilli())
	for i := range 6 {
		id[i] = byte(ms >> (8 * (5 - i)))
	}
	for i := 6; i < len(id); i++ {
		id[i] = byte(random.Uint32())
	}
	id[6] = 7<<4 | id[6]&0x0f
	id[8] = 2<<6 | id[8]&0x3f
	return id.String()
}
