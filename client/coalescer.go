package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"tally/counter"
)

// inFlightMax is how many batches of one token are in flight at once. At the limit, additions
// accumulate in the next batch, so batches grow when the cluster is slow.
const inFlightMax = 4

// coalescer collects additions and sends them in batches. A batch is sent when its window has
// passed or when it is full.
type coalescer struct {
	client  *Client
	window  time.Duration
	senders sync.WaitGroup // one for each batch in flight

	mu     sync.Mutex
	ended  bool                  // the client is closed
	queues map[party]*batchQueue // without idle queues
}

// party is what the additions of a batch have in common.
type party struct {
	token  string
	nested bool // see isNested
}

// batchQueue has the batches of one party. It is guarded by coalescer.mu.
type batchQueue struct {
	*coalescer
	party    party
	open     *batch   // the batch that additions join, nil if there are none
	due      bool     // the open batch's window has elapsed
	closed   []*batch // full or too old to join, waiting to be sent, oldest first
	inFlight int
}

// A batch that is due but cannot be sent yet accepts additions for another timeout/joinPart. Later
// additions start a new batch, which has a later deadline.
const joinPart = 8

// batch is a batch of additions: at most counter.BatchOperationsMax cells, each of which becomes
// one operation.
type batch struct {
	party    party
	deadline time.Time
	timer    *time.Timer // fires when the window ends, and again to close a delayed batch
	closed   bool        // no addition may join
	sealed   bool        // it has been sent, so no addition can be withdrawn
	cells    []*cell
	newest   map[name]*cell
}

// name identifies a cell. Positive and negative additions to a counter have different cells. Then
// the value changes in one direction within an operation: if the final value fits an int64, so
// does the value after each addition.
type name struct {
	group, key string
	decreases  bool
}

func newCoalescer(client *Client, window time.Duration) *coalescer {
	return &coalescer{client: client, window: window, queues: map[party]*batchQueue{}}
}

// anyToken stands for the token of additions whose callers make no difference. Real tokens are trimmed.
const anyToken = " "

// tokenOf returns the token that an addition shares with its batch. A source that ignores the caller
// is asked only for whole batches: it may be slow, or sign a new token each time.
func (c *coalescer) tokenOf(ctx context.Context) (string, error) {
	if c.client.config.tokenSource == nil || c.client.sameToken.Load() {
		return anyToken, nil
	}
	lent := c.client.lend(ctx)
	defer lent.end()
	token, err := c.client.tokenBy(lent, time.Now().Add(c.client.config.attemptTimeout))
	if c.client.sameToken.Load() {
		token = anyToken
	}
	return token, err
}

// add implements Counter.Add.
func (c *coalescer) add(ctx context.Context, p party, to *Counter, delta int64) (int64, error) {
	joined, at, err := c.join(p, to, delta)
	if err != nil {
		return 0, err
	}
	if err := c.wait(ctx, joined, at); err != nil {
		return 0, err
	}
	return joined.answer(at)
}

// wait waits for the answers to a cell's additions.
func (c *coalescer) wait(ctx context.Context, joined *cell, at int) error {
	if ctx.Done() == nil { // a plain receive costs half as much as a select
		<-joined.done
		return nil
	}
	select {
	case <-joined.done:
		return nil
	case <-ctx.Done():
		return c.leave(ctx, joined, at)
	}
}

// join adds delta to a cell of the open batch and returns the cell and the position in it.
func (c *coalescer) join(p party, to *Counter, delta int64) (joined *cell, at int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	newest := &to.up
	if delta < 0 {
		newest = &to.down
	}
	if joined = *newest; joined == nil || joined.batch.closed || joined.batch.party != p || !joined.fits(delta) {
		if joined, err = c.cellLocked(p, name{to.group, to.key, delta < 0}, delta); err != nil {
			return nil, 0, err
		}
		*newest = joined
	}
	return joined, joined.join(delta), nil
}

// cellLocked returns a cell of the open batch that can take delta without overflowing.
func (c *coalescer) cellLocked(p party, n name, delta int64) (*cell, error) {
	if c.ended {
		return nil, errClosed()
	}
	q := c.queues[p]
	if q != nil && q.open != nil {
		if one := q.open.newest[n]; one != nil && one.fits(delta) {
			return one, nil
		}
	}
	// Names are validated once, when their cell is created.
	if err := checkNames(n.group, []string{n.key}); err != nil {
		return nil, err
	}
	if q == nil {
		q = &batchQueue{coalescer: c, party: p}
	}
	b := q.openLocked()
	c.queues[p] = q
	return b.newCell(n), nil
}

// openLocked returns the open batch, with room for another cell.
func (q *batchQueue) openLocked() *batch {
	if q.open != nil && len(q.open.cells) == counter.BatchOperationsMax {
		q.closeLocked()
		q.sendLocked()
	}
	if q.open == nil {
		b := &batch{party: q.party, deadline: time.Now().Add(q.client.config.timeout), newest: make(map[name]*cell)}
		q.open = b
		b.timer = time.AfterFunc(q.window, func() { q.expire(b) })
	}
	return q.open
}

func (b *batch) newCell(n name) *cell {
	one := &cell{batch: b, name: n, done: make(chan struct{})}
	b.cells = append(b.cells, one)
	b.newest[n] = one
	return one
}

// expire sends the batch when its window has passed. If too many batches are in flight, additions
// may join until expire is called again.
func (q *batchQueue) expire(b *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.open != b:
	case q.due:
		q.closeLocked()
	default:
		q.due = true
		q.sendLocked()
		if q.open == b {
			b.timer.Reset(q.client.config.timeout / joinPart)
		}
	}
}

// closeLocked moves the open batch to the send queue.
func (q *batchQueue) closeLocked() {
	q.open.closed = true
	q.open.timer.Stop()
	q.closed = append(q.closed, q.open)
	q.open, q.due = nil, false
}

// sendLocked sends waiting batches until inFlightMax is reached.
func (q *batchQueue) sendLocked() {
	for q.inFlight < inFlightMax {
		if len(q.closed) == 0 && q.due {
			q.closeLocked()
		}
		if len(q.closed) == 0 {
			if q.open == nil && q.inFlight == 0 {
				delete(q.queues, q.party)
			}
			return
		}
		b := q.closed[0]
		q.closed = q.closed[1:]
		b.sealed = true
		// Skip cells whose additions have all been withdrawn.
		cells := slices.DeleteFunc(b.cells, func(one *cell) bool { return one.waiting == 0 })
		// Free these, because a Counter retains the batch through its last cell.
		b.cells, b.newest = nil, nil
		if len(cells) == 0 {
			continue
		}
		q.inFlight++
		q.senders.Go(func() { q.send(cells, b.deadline) })
	}
}

// send sends the cells and then starts the next batch.
func (q *batchQueue) send(cells []*cell, deadline time.Time) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	if q.party.token != anyToken {
		ctx = context.WithValue(ctx, fixedToken{q.client}, q.party.token)
	}
	if q.party.nested {
		ctx = context.WithValue(ctx, inFlight{q.client}, true)
	}
	(&batchSender{client: q.client, ctx: ctx}).send(cells)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight--
	q.sendLocked()
}

// leave withdraws an addition whose context has ended. If it has already been sent, the outcome
// is unknown. leave returns nil if the answer has arrived in the meantime.
func (c *coalescer) leave(ctx context.Context, from *cell, at int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-from.done:
		return nil
	default:
	}
	if from.batch.sealed {
		return withCause(ctx, counter.Errorf(counter.OutcomeUnknown, "the addition was sent and not answered yet; it may be applied"))
	}
	from.withdraw(at)
	return withCause(ctx, errWithdrawn)
}

// close sends all additions and waits for the answers.
func (c *coalescer) close() {
	c.mu.Lock()
	c.ended = true
	for _, q := range c.queues {
		if q.open != nil {
			q.closeLocked()
		}
		q.sendLocked()
	}
	c.mu.Unlock()
	c.senders.Wait()
}
