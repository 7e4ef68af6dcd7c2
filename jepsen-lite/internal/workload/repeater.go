package workload

import (
	"context"
	"math/rand/v2"
	"slices"
	"sort"
	"sync"
	"time"

	"tally/jepsen-lite/history"
)

// repeater sends changes several times with the same idempotency key. The first attempts are
// concurrent and use different nodes, and the others follow. Some changes are sent again much
// later, when the key may have been evicted. Each attempt is an invocation of its own.
type repeater struct {
	suite *Suite

	mu   sync.Mutex
	past []sent // changes of the last retryAgeMax, oldest first
}

// sent is a change that may be sent again.
type sent struct {
	at time.Time
	op history.Op
}

const (
	retryAttemptsMax = 4
	// retryAgeMax is how long a change may still be resent. It exceeds the lifetime of idempotency
	// keys in the test build.
	retryAgeMax = 20 * time.Second
	// retryClockMax is the greatest error of the clients' clocks. It is less than the checkers'
	// clockSlackMs.
	retryClockMax = 4 * time.Second
)

// repeat sends a change several times, with a new idempotency key.
func (r *repeater) repeat(ctx context.Context, c *client, op history.Op, attempts int) {
	op.Key = newKey(c.random)
	together := 1 + c.random.IntN(attempts)
	var running sync.WaitGroup
	for i := range attempts {
		if i < together {
			other := r.other(c)
			running.Go(func() { other.do(ctx, op) })
			continue
		}
		running.Wait()
		r.other(c).do(ctx, op)
	}
	running.Wait()
	r.remember(op)
}

// again sends an earlier change again. It returns false if there is none.
func (r *repeater) again(ctx context.Context, c *client) bool {
	op, found := r.remembered(c.random)
	if found {
		c.do(ctx, op)
	}
	return found
}

// other returns a client of a random node with a new process.
func (r *repeater) other(c *client) *client {
	nodes := r.suite.config.Nodes()
	node := c.node
	if len(nodes) > 0 {
		node = nodes[c.random.IntN(len(nodes))]
	}
	other := *c
	other.node, other.process = node, c.recorder.NewProcess()
	other.random = rand.New(rand.NewPCG(c.random.Uint64(), 0))
	return &other
}

// newKey returns an idempotency key. Most keys are UUIDv7, whose requests are executed at most
// once. The others have no timestamp and are protected only until they are evicted. Half of the
// timestamps are skewed on purpose, so that the eviction order differs from the log order.
func newKey(random *rand.Rand) string {
	now := time.Now()
	if random.IntN(2) == 0 {
		now = now.Add(time.Duration(random.Int64N(int64(2*retryClockMax))) - retryClockMax)
	}
	key := uuidv7(now, random)
	if random.IntN(5) == 0 {
		key = "bare-" + key
	}
	return key
}

func (r *repeater) remember(op history.Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.past = slices.Delete(r.past, 0, r.after(now.Add(-retryAgeMax)))
	r.past = append(r.past, sent{now, op})
}

// after returns the position of the first change sent after t.
func (r *repeater) after(t time.Time) int {
	return sort.Search(len(r.past), func(i int) bool { return r.past[i].at.After(t) })
}

// remembered returns an earlier change. Old and new ones are equally likely.
func (r *repeater) remembered(random *rand.Rand) (op history.Op, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	age := time.Duration(random.Int64N(int64(retryAgeMax)))
	if at := r.after(time.Now().Add(-age)); at < len(r.past) {
		return r.past[at].op, true
	}
	return history.Op{}, false
}
