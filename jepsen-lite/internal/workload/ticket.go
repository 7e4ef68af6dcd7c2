package workload

import (
	"context"

	"tally/jepsen-lite/history"
)

// The ticket workload increases one counter by one, so each caller gets a unique value.
type ticket struct{ groups *groups }

func (w *ticket) turn(ctx context.Context, c *client) {
	group := w.groups.one(c.lane)
	c.one(ctx, history.Part{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: "next", Value: 1}}})
}
