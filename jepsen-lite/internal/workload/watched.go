package workload

import (
	"context"
	"strconv"

	"tally/jepsen-lite/history"
)

// watchedPrefix is the prefix of the IDs of all watched groups. No other group has it.
const watchedPrefix = "watch-"

// watchedGroups returns the groups with watchers. They are used for the whole run, so that a
// watcher that was away has events to catch up with.
func watchedGroups() []string {
	return []string{watchedPrefix + "a", watchedPrefix + "b" + awkwardSuffixes()[0], watchedPrefix + "c"}
}

// The watch workload changes the watched groups in every way that causes events. It also uses new
// groups, which only watchers of the prefix know.
type watched struct{ groups *groups }

func (w *watched) turn(ctx context.Context, c *client) {
	groups := watchedGroups()
	c.random.Shuffle(len(groups), func(i, k int) { groups[i], groups[k] = groups[k], groups[i] })
	if c.random.IntN(4) == 0 {
		groups[0] = w.groups.one(c.lane)
	}
	key := "k" + strconv.Itoa(c.random.IntN(4))
	change := []history.Counter{{Key: key, Value: int64(c.random.IntN(100))}}
	increase := history.Part{Kind: history.Increase, Group: groups[0], Counters: change}
	switch c.random.IntN(17) {
	case 14, 15:
		c.sendGuarded(ctx, increase)
	case 16:
		c.one(ctx, history.Part{Kind: history.Read, Group: groups[0], Hold: holdID(c.random, 9)})
	case 10, 11:
		held := history.Part{Kind: history.Increase, Group: groups[0], Counters: change, Hold: holdID(c.random, 9), TTL: ttl(c.random)}
		c.one(ctx, held)
		c.one(ctx, history.Part{Kind: history.Read, Group: groups[0], Hold: held.Hold})
		if end := c.random.IntN(3); end > 0 { // otherwise it expires
			part := history.Part{Kind: []history.Kind{"", history.Confirm, history.Release}[end], Group: groups[0], Hold: held.Hold}
			if part.Kind == history.Confirm && c.random.IntN(2) == 0 {
				part.Counters = []history.Counter{{Key: key, Value: change[0].Value / 2}}
			}
			c.one(ctx, part)
		}
	case 12, 13:
		c.one(ctx, expiringChange(c.random, groups[0]))
	case 9:
		keys := []string{"k0", "k1", "k2"}
		c.do(ctx, history.Op{Kind: history.Batch, Parts: []history.Part{contribution(c.random, groups[0], keys), contribution(c.random, groups[1], keys)}})
	case 0:
		c.one(ctx, history.Part{Kind: history.Set, Group: groups[0], Counters: change, Keep: keep(c.random)})
	case 1:
		c.one(ctx, history.Part{Kind: history.Delete, Group: groups[0], Keys: []string{key, "none"}})
	case 2:
		c.one(ctx, history.Part{Kind: history.Decrease, Group: groups[0], Counters: change})
	case 3:
		both := append(change, history.Counter{Key: "all", Value: 1})
		c.one(ctx, history.Part{Kind: history.Increase, Group: groups[0], Counters: both})
	case 4:
		c.do(ctx, history.Op{Kind: history.Batch, Parts: []history.Part{
			increase,
			{Kind: history.Decrease, Group: groups[1], Counters: change},
			increase, // the same key twice in one revision
			{Kind: history.Delete, Group: groups[2], All: true},
		}})
	default:
		c.one(ctx, increase)
	}
}
