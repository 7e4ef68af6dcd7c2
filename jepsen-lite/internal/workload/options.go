package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

// The workloads in this file send changes with bounds, an expiry or a hold.

// generated is a workload that sends the results of its change function, singly or in batches. Some
// requests are repeated with an idempotency key, and the others are sent once.
type generated struct {
	groups *groups
	parts  []string // suffixes of groups that are used together; empty means one group
	repeater
	change func(random *rand.Rand, group string) history.Part
}

func (s *Suite) newGenerated(change func(*rand.Rand, string) history.Part) *generated {
	return &generated{groups: s.groups, suite: s, change: change}
}

func (w *generated) turn(ctx context.Context, c *client) {
	attempts := 1
	if c.random.IntN(4) == 0 {
		attempts += c.random.IntN(3)
	}
	groups := w.groups.take(c.lane, attempts, w.parts...)
	group := func() string {
		if len(groups) == 1 {
			return groups[0]
		}
		return pick(c.random, groups)
	}
	switch c.random.IntN(10) {
	case 0, 1:
		c.one(ctx, history.Part{Kind: history.Read, Group: group()})
		return
	case 2:
		if w.again(ctx, c) {
			return
		}
	}
	part := w.change(c.random, group())
	if hasDeadline(part) && c.random.IntN(5) == 0 {
		w.aim(ctx, c, part)
		if part.Hold != "" && c.random.IntN(3) == 0 {
			part = history.Part{Kind: history.Confirm, Group: part.Group, Hold: part.Hold}
		}
	}
	op := history.Op{Kind: part.Kind, Parts: []history.Part{part}}
	if c.random.IntN(4) == 0 {
		op = history.Op{Kind: history.Batch, Parts: releaseBetween([]history.Part{part, w.change(c.random, group()), w.change(c.random, group())})}
	}
	if attempts == 1 {
		c.do(ctx, op)
		return
	}
	w.repeat(ctx, c, op, attempts)
}

// releaseBetween inserts a release wherever a batch would hold a counter twice under one ID, because
// nodes refuse that before it reaches the log.
func releaseBetween(parts []history.Part) (valid []history.Part) {
	held := map[[2]string][]history.Counter{}
	for _, p := range parts {
		id := [2]string{p.Group, p.Hold}
		switch {
		case p.Hold == "":
		case !hasDeadline(p): // it ends the hold
			delete(held, id)
		case slices.ContainsFunc(held[id], func(a history.Counter) bool {
			return slices.ContainsFunc(p.Counters, func(b history.Counter) bool { return a.Key == b.Key })
		}):
			valid, held[id] = append(valid, history.Part{Kind: history.Release, Group: p.Group, Hold: p.Hold}), p.Counters
		default:
			held[id] = slices.Concat(held[id], p.Counters)
		}
		valid = append(valid, p)
	}
	return valid
}

func hasDeadline(p history.Part) bool { return p.TTL != "" && p.TTL != "none" }

// aim sends a change with a close deadline, and waits until about that time. The next change of the
// group then often arrives before the leader has removed what has expired. Other changes get the
// same deadline, so that there is sometimes a backlog.
func (w *generated) aim(ctx context.Context, c *client, part history.Part) {
	deadline := time.Now().Add(time.Duration(c.random.IntN(60)) * time.Millisecond)
	parts := []history.Part{part}
	for range c.random.IntN(3) * 6 {
		if other := w.change(c.random, part.Group); hasDeadline(other) {
			parts = append(parts, other)
		}
	}
	for i := range parts {
		parts[i].TTL, parts[i].IfNone = timeText(deadline), false
	}
	c.do(ctx, history.Op{Kind: history.Batch, Parts: releaseBetween(parts)})
	sleep(ctx, time.Until(deadline)+time.Duration(c.random.IntN(10)-3)*time.Millisecond)
}

func timeText(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// boundedMax is the highest "max" that changes use. Their "min" is always 0.
const boundedMax = 20

// boundedChange returns an increase or decrease with bounds, or sometimes a set. A set can move a
// counter beyond the bounds. From there, changes with bounds can only bring it back.
func boundedChange(random *rand.Rand, group string) history.Part {
	change := []history.Counter{{Key: "a", Value: int64(random.IntN(16) - 3)}, {Key: "b", Value: int64(random.IntN(5))}}[:1+random.IntN(2)]
	part := history.Part{Kind: history.Increase, Group: group, Counters: change}
	switch random.IntN(12) {
	case 0:
		part.Kind, change[0].Value = history.Set, int64(random.IntN(boundedMax+20)-10)
		return part
	case 1, 2, 3, 4, 5:
		part.Kind = history.Decrease
	}
	if random.IntN(4) > 0 {
		part.Min = new(int64)
	}
	if part.Min == nil || random.IntN(4) > 0 {
		part.Max = new(int64(boundedMax - random.IntN(3)))
	}
	if change[0].Value < 0 { // it needs the bound in the other direction
		part.Min, part.Max = new(int64), new(int64(boundedMax))
	}
	part.Clamp = random.IntN(2) == 0
	return part
}

// expiringChange returns a change that often changes the expiry of its counters, too.
func expiringChange(random *rand.Rand, group string) history.Part {
	change := []history.Counter{{Key: fmt.Sprint("e", random.IntN(4)), Value: int64(random.IntN(9))}, {Key: "all", Value: 1}}[:1+random.IntN(2)]
	part := history.Part{Kind: history.Increase, Group: group, Counters: change}
	switch random.IntN(12) {
	case 0:
		return history.Part{Kind: history.Delete, Group: group, Keys: []string{change[0].Key}}
	case 1, 2:
		part.Kind, part.Keep = history.Set, keep(random)
	case 3, 4:
		part.Kind = history.Decrease
	case 5, 6: // a quota
		part.Max = new(int64(boundedMax))
	}
	switch random.IntN(6) {
	case 0:
		part.TTL = "none"
	case 1, 2:
		part.TTL = ttl(random)
	case 3, 4:
		part.TTL, part.IfNone = ttl(random), true
	}
	return part
}

// ttl returns an expiry in 1 to 4 seconds. Sometimes it is an absolute time instead, which can
// already have passed, even by more than the 15 seconds that a limit accepts.
func ttl(random *rand.Rand) string {
	d := time.Second + time.Duration(random.IntN(3000))*time.Millisecond
	switch random.IntN(20) {
	case 0, 1, 2, 3:
		return timeText(time.Now().Add(d - 2*time.Second))
	case 4:
		return timeText(time.Now().Add(d - 18*time.Second))
	}
	return d.String()
}

// holdID returns one of a few IDs. They change with time, because a confirmed ID is refused for ten minutes.
func holdID(random *rand.Rand, count int64) string {
	return fmt.Sprint("order-", time.Now().UnixMilli()/500%100_000+random.Int64N(count))
}

// heldChange returns a change with a hold, or the end of a hold. The IDs are few, so that holds are
// renewed, changed and ended. Some requests change or delete the same counters without a hold.
func heldChange(random *rand.Rand, group string) history.Part {
	part := history.Part{Kind: history.Decrease, Group: group, Hold: holdID(random, 6),
		Counters: []history.Counter{{Key: "seats", Value: int64(random.IntN(4))}, {Key: "orders", Value: -1}}[:1+random.IntN(2)]}
	switch random.IntN(18) {
	case 0, 1:
		return history.Part{Kind: history.Confirm, Group: group, Hold: part.Hold}
	case 16, 17: // often more than is held, or on a counter without the hold
		return history.Part{Kind: history.Confirm, Group: group, Hold: part.Hold, Counters: []history.Counter{{Key: "seats", Value: int64(random.IntN(3))}}}
	case 2, 3:
		return history.Part{Kind: history.Release, Group: group, Hold: part.Hold}
	case 4: // a set is refused while its counter is held, and "rows" never is
		part.Counters[0].Key = []string{"seats", "rows"}[random.IntN(2)]
		return history.Part{Kind: history.Set, Group: group, Counters: part.Counters[:1]}
	case 5:
		return history.Part{Kind: history.Increase, Group: group, Counters: part.Counters[:1], TTL: ttl(random)}
	case 6: // a delete is refused if it leaves out a held counter
		keys := [][]string{{"seats"}, {"seats", "orders", "viewers"}}[random.IntN(2)]
		return history.Part{Kind: history.Delete, Group: group, Keys: keys}
	case 7, 8, 9, 10:
		part.Kind, part.Counters = history.Increase, []history.Counter{{Key: "viewers", Value: 1}}
	case 11, 12, 13:
		part.Min, part.Max, part.Clamp = new(int64(-5)), new(int64(boundedMax)), random.IntN(2) == 0
	}
	part.TTL = ttl(random)
	return part
}
