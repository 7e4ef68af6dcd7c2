package client

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"tally/counter"
)

// errWithdrawn is the error of an addition that was never sent.
var errWithdrawn = errors.New("the addition was withdrawn before it was sent")

// cell is one operation of a batch: additions to one counter that are all positive or all
// negative.
//
// coalescer.mu guards a cell until its batch is sealed. The batchSender then owns the cell until
// done is closed, after which callers may read it.
type cell struct {
	batch   *batch
	name    name
	total   int64
	waiting int // additions that were not withdrawn

	// places has the delta of each addition in the order of arrival. When done is closed, it
	// has the value after each addition.
	places []int64
	// errs has the errors of failed additions, by position.
	errs map[int]error
	done chan struct{} // closed when all additions are answered
}

// fits reports whether the total plus delta fits in an int64.
func (c *cell) fits(delta int64) bool {
	if delta < 0 {
		return c.total >= math.MinInt64-delta
	}
	return c.total <= math.MaxInt64-delta
}

func (c *cell) join(delta int64) (at int) {
	c.total += delta
	c.waiting++
	c.places = append(c.places, delta)
	return len(c.places) - 1
}

func (c *cell) withdraw(at int) {
	c.total -= c.places[at]
	c.waiting--
	c.places[at] = 0
}

// operation returns the operation for the additions at the given positions, or for all if places
// is nil.
func (c *cell) operation(places []int) counter.Operation {
	total := c.total
	if places != nil {
		total = 0
		for _, at := range places {
			total += c.places[at]
		}
	}
	return counter.Operation{Kind: counter.Increase, Group: c.name.group, Counters: []counter.Counter{{Key: c.name.key, Value: total}}}
}

// applied records the results of the additions at the given positions, or all if places is nil.
// value is the counter's value after the last of them.
func (c *cell) applied(places []int, value int64) {
	if places == nil {
		value -= c.total
		for at, delta := range c.places {
			value += delta
			c.places[at] = value
		}
		return
	}
	for _, place := range slices.Backward(places) {
		delta := c.places[place]
		c.places[place] = value
		value -= delta
	}
}

// failed records err for the additions at the given positions, or for all if places is nil.
func (c *cell) failed(places []int, err error) {
	if places == nil {
		places = c.bySize()
	}
	if c.errs == nil {
		c.errs = make(map[int]error)
	}
	for _, at := range places {
		c.errs[at] = err
	}
}

// bySize returns all positions, smallest additions first.
func (c *cell) bySize() []int {
	places := make([]int, len(c.places))
	for at := range places {
		places[at] = at
	}
	slices.SortStableFunc(places, func(a, b int) int {
		if c.name.decreases {
			a, b = b, a
		}
		return cmp.Compare(c.places[a], c.places[b])
	})
	return places
}

// answer returns the result of an addition. done must be closed.
func (c *cell) answer(at int) (int64, error) {
	if err := c.errs[at]; err != nil {
		return 0, err
	}
	return c.places[at], nil
}
