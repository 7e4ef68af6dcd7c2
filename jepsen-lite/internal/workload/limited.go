package workload

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"tally/jepsen-lite/history"
)

// The limited workload sends requests as a few users through all nodes, more often than the call
// limit allows. The users share counters that no other workload changes.
type limited struct {
	groups *groups
	// Until a call is refused, one user makes all calls. So even a slow run reaches the limit.
	refused atomic.Bool
}

// limitedUsers is the number of users.
const limitedUsers = 3

// refusedPause is how long a client waits after a refusal. Refusals are fast, so without the pause
// they would be most of the traffic.
const refusedPause = 100 * time.Millisecond

func (w *limited) turn(ctx context.Context, c *client) {
	group := w.groups.one(c.lane)
	user := fmt.Sprintf("user-%d", c.random.IntN(limitedUsers))
	if !w.refused.Load() {
		user = "user-0"
	}
	part := history.Part{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: user, Value: 1}}}
	if _, reply := c.do(ctx, history.Op{Kind: history.Increase, User: user, Parts: []history.Part{part}}); reply.Code == "rate_limited" {
		w.refused.Store(true)
		sleep(ctx, refusedPause)
	}
}
