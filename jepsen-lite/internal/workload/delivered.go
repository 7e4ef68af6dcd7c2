package workload

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

// The delivered workload sends batches with once, as the consumers of a queue do. A group has few
// IDs, so most batches repeat one. Some are sent again after their idempotency key was evicted.
type delivered struct {
	groups *groups
	repeater
}

// deliveredIDs is how many different IDs a group gets.
const deliveredIDs = 30

func (w *delivered) turn(ctx context.Context, c *client) {
	attempts := 1 + c.random.IntN(2)
	group := w.groups.take(c.lane, attempts)[0]
	switch c.random.IntN(12) {
	case 0:
		c.one(ctx, history.Part{Kind: history.Read, Group: group})
		return
	case 1: // the IDs must stay
		c.one(ctx, history.Part{Kind: history.Delete, Group: group, All: true})
		return
	case 2:
		if w.again(ctx, c) {
			return
		}
	}
	// The bound refuses many batches, whose IDs must not be recorded.
	count := history.Part{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: "sum", Value: int64(1 + c.random.IntN(9))}}, Max: new(int64(boundedMax))}
	op := history.Op{Kind: history.Batch, Parts: []history.Part{count}}
	for _, id := range c.random.Perm(deliveredIDs)[:1+c.random.IntN(5)/4] {
		ttl := pick(c.random, []time.Duration{time.Second, 2 * time.Second, 2 * retryAgeMax})
		once := history.Part{Kind: history.Once, Group: group, ID: fmt.Sprint("event-", id), TTL: ttl.String()}
		op.Parts = slices.Insert(op.Parts, c.random.IntN(len(op.Parts)+1), once)
	}
	if c.random.IntN(3) == 0 {
		op.Parts = slices.Insert(op.Parts, c.random.IntN(len(op.Parts)+1), c.condition(ctx, group, "sum"))
	}
	if attempts == 1 {
		c.do(ctx, op)
		return
	}
	w.repeat(ctx, c, op, attempts)
}
