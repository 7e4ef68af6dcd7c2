package reads

import (
	"context"
	"errors"
	"sync"
	"time"

	"tally/cluster/internal/limits"
	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/counter"
)

var (
	errTooManyReaders = errors.New("too many reads wait for the leader")
	errVerdicts       = errors.New("the leader did not decide on each read")
)

// requestSpacing is how long reads wait for the answer to the last request before they get their
// own. Nearby nodes answer sooner. With the timeout, it bounds the number of requests in flight.
const requestSpacing = 5 * time.Millisecond

// readBatcher lets many reads share one request for a read index. A read joins only a request that
// starts after the read arrived. A request already in flight could return an index from before the
// read began.
type readBatcher struct {
	// request returns a read index and a verdict for each user, or no verdicts if
	// there is no limit.
	request func(ctx context.Context, users []string) (uint64, []limits.Verdict, error)
	tasks   *raftnode.Tasks
	timeout time.Duration // timeout for one request

	mu      sync.Mutex
	running bool       // a goroutine is in run
	next    *readBatch // batch for the next request; nil if no reads are waiting
}

type readBatch struct {
	users []string // one per rate-limited read; immutable once the request starts

	done     chan struct{} // closed when the fields below are set
	index    uint64
	verdicts []limits.Verdict // one for each user, or none
	err      error
}

// join adds a read to the next batch and waits for the read index. It also returns the rate
// limiter's verdict, or nil if the read is not subject to a limit.
func (b *readBatcher) join(ctx context.Context, caller counter.Caller) (uint64, *limits.Verdict, error) {
	batch, position, err := b.add(caller)
	if err != nil {
		return 0, nil, err
	}
	select {
	case <-batch.done:
	case <-ctx.Done():
		return 0, nil, ctx.Err()
	}
	if caller.UnderLimit() && len(batch.verdicts) > 0 {
		return batch.index, &batch.verdicts[position], batch.err
	}
	return batch.index, nil, batch.err
}

// add adds a read to the next batch. It returns the batch and the caller's index in batch.users.
func (b *readBatcher) add(caller counter.Caller) (batch *readBatch, position int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if batch = b.next; batch == nil {
		batch = &readBatch{done: make(chan struct{})}
	}
	if position = len(batch.users); caller.UnderLimit() {
		if position == message.ReadersMax {
			return nil, 0, errTooManyReaders
		}
		batch.users = append(batch.users, caller.User)
	}
	if b.running {
		b.next = batch
		return batch, position, nil
	}
	b.running = b.tasks.Start(func() { b.run(batch) })
	if !b.running {
		return nil, 0, raftnode.ErrClosed
	}
	return batch, position, nil
}

// run starts the request for a batch, and then one for each batch that has formed meanwhile.
func (b *readBatcher) run(batch *readBatch) {
	for batch != nil {
		b.start(batch)
		select {
		case <-batch.done:
		case <-time.After(requestSpacing):
		}

		b.mu.Lock()
		batch, b.next = b.next, nil
		b.running = batch != nil
		b.mu.Unlock()
	}
}

// start makes the request for a batch in the background.
func (b *readBatcher) start(batch *readBatch) {
	started := b.tasks.Start(func() {
		defer close(batch.done)
		ctx, cancel := context.WithTimeout(b.tasks.Ctx, b.timeout)
		defer cancel()
		batch.index, batch.verdicts, batch.err = b.request(ctx, batch.users)
		if got := len(batch.verdicts); batch.err == nil && got > 0 && got != len(batch.users) {
			batch.verdicts, batch.err = nil, errVerdicts
		}
	})
	if !started {
		batch.err = raftnode.ErrClosed
		close(batch.done)
	}
}
