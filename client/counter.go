package client

import (
	"context"
	"fmt"

	"tally/counter"
)

// Counter is a handle for one counter. It is safe for concurrent use.
type Counter struct {
	client     *Client
	group, key string

	// up and down cache the cells of the latest positive and negative additions, to avoid map
	// lookups. Guarded by coalescer.mu.
	up, down *cell
}

// Counter returns a handle for one counter, which need not exist. It sends nothing.
func (c *Client) Counter(group, key string) *Counter {
	return &Counter{client: c, group: group, key: key}
}

// Add adds delta, which may be negative, and returns the new value.
//
// With [WithCoalescing], the client collects the additions to all counters within the window and
// sends those with the same token as one atomic batch. Add returns when the batch is durable, with
// the value after its own addition. An addition that overflows (counter.OutOfRange) fails alone.
//
// If the context ends before the batch is sent, the addition is withdrawn and Add returns the
// context's error. If it ends later, Add returns counter.OutcomeUnknown.
func (c *Counter) Add(ctx context.Context, delta int64) (int64, error) {
	if coalescer := c.client.coalescer; coalescer != nil {
		// Without a token, the addition becomes a call of its own, which keeps asking for one.
		if token, err := coalescer.tokenOf(ctx); err == nil {
			return coalescer.add(ctx, party{token, c.client.isNested(ctx)}, c, delta)
		}
	}
	result, err := c.client.Increase(ctx, c.group, map[string]int64{c.key: delta})
	if err != nil {
		return 0, err
	}
	return result.Outcomes[0].Counters[0].Value, nil
}

// Get returns the current value (linearizable), or counter.CounterNotFound.
func (c *Counter) Get(ctx context.Context) (int64, error) {
	reading, err := c.client.Get(ctx, c.group, c.key)
	if err != nil {
		return 0, err
	}
	if len(reading.Counters) == 0 {
		return 0, fmt.Errorf("client: %w", counter.Errorf(counter.CounterNotFound, "the group %q has no counter %q; set or increase it first", c.group, c.key).WithParam("key"))
	}
	return reading.Counters[0].Value, nil
}

// Set sets the value.
func (c *Counter) Set(ctx context.Context, value int64) error {
	_, err := c.client.Set(ctx, c.group, map[string]int64{c.key: value})
	return err
}
