// Package admission decides when the work of clients begins, so that no load keeps Raft from running.
//
// Work waits in one of several queues (queue.go). In each round, each queue may begin a small amount
// of it. A round ends when the network has been served (poller.go). A request that needs the leader
// also holds places while it runs (places.go). docs/decisions/0022-admission.md has the reasons.
package admission

import (
	"context"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"time"

	"tally/counter"
	"tally/internal/metric"
)

// Class is a sort of caller. Each has its own share.
type Class int

// The classes.
const (
	Services Class = iota // and admins
	Users
	Visitors // guests, and callers without a valid token
	classes
)

// Config is what a Controller needs. All fields are optional.
type Config struct {
	// Yield returns when the goroutines that were ready have had the CPU. It ends a round. A node on a
	// real network needs Poller.Yield.
	Yield func()
	// HasLeader reports whether the node knows a leader. Without one, load is not why requests wait.
	HasLeader func() bool
	// Memory is nil if there is no limit.
	Memory *Memory
}

// Controller admits the work of one node. It is safe for concurrent use.
type Controller struct {
	config    Config
	Metrics   metric.Set // for the caller to register
	metrics   metrics
	addresses knownAddresses

	mu                        sync.Mutex
	accept, watch             *queue
	strangers, known          entrance
	local, requests, refusals [classes]*queue
	all                       []*queue
	places                    places
	slowdown                  int       // the allowances are divided by it
	yielding                  bool      // the goroutine of runRounds exists
	yielded                   sync.Cond // is signalled when it ends
}

// How much work a queue may begin in one round. The unit is about the cost of a small request.
const (
	requestsPerRound   = 32
	readsPerRound      = 48
	acceptsPerRound    = 160
	handshakesPerRound = 4
	watchesPerRound    = 32
	// A refusal costs nearly as much as a success. With an equal share, a crowd that returns at once
	// would leave no time for successes.
	refusalsPerRound = 2
	// A larger node gets these amounts for each procsPerAllowance of GOMAXPROCS.
	procsPerAllowance = 2

	// itemsPerUnit is how many operations or results cost as much as the request that carries them.
	itemsPerUnit = 8
	// costMax is low, because the size of a read is only its limit, and it may find far less.
	costMax = 4
)

// New returns a controller. It has a goroutine only while a round ends.
func New(config Config) *Controller {
	if config.Yield == nil {
		config.Yield = runtime.Gosched
	}
	c := &Controller{config: config, slowdown: 1, places: places{least: placesMin}}
	c.yielded.L = &c.mu
	c.metrics = newMetrics(c)
	c.accept = c.addQueue("accept", acceptsPerRound)
	c.strangers, c.known = c.addEntrance(""), c.addEntrance("_known")
	c.watch = c.addQueue("watch", watchesPerRound)
	for class, name := range [classes]string{"services", "users", "visitors"} {
		c.local[class] = c.addQueue(name+"_local", requestsPerRound)
		c.requests[class] = c.addQueue(name, requestsPerRound)
		c.requests[class].needsPlaces = true
		c.refusals[class] = c.addQueue(name+"_refused", refusalsPerRound)
	}
	return c
}

func (c *Controller) addQueue(name string, perRound int) *queue {
	perRound *= max(1, runtime.GOMAXPROCS(0)/procsPerAllowance)
	q := &queue{perRound: perRound, allowance: perRound, metrics: c.metrics.ofQueue(name)}
	c.all = append(c.all, q)
	return q
}

// Drain waits until no request waits for its turn, or until ctx ends.
func (c *Controller) Drain(ctx context.Context) {
	const interval = 5 * time.Millisecond
	for c.hasRequests() && ctx.Err() == nil {
		time.Sleep(interval)
	}
}

func (c *Controller) hasRequests() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.requests[:], func(q *queue) bool { return !q.isEmpty() })
}

// Close waits until the last round has ended.
func (c *Controller) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.yielding {
		c.yielded.Wait()
	}
}

// Request describes the work of a caller.
type Request struct {
	Class Class
	// Items is the number of its operations or results.
	Items int
	// Local means that it needs only this node's CPU, and so no place.
	Local bool
}

// Begin waits until the request may begin, and the caller must then release the place. It refuses a
// request that could not finish before the deadline of ctx. The error is definite.
func (c *Controller) Begin(ctx context.Context, r Request) (Place, *counter.Error) {
	q := c.requests[r.Class]
	if r.Local {
		q = c.local[r.Class]
	}
	cost := min(1+r.Items/itemsPerUnit, costMax)
	waited, admitted := c.enter(ctx, q, cost)
	switch {
	case !admitted:
		refusal := c.refusal(q, waited)
		c.enter(context.Background(), c.refusals[r.Class], 1)
		return Place{}, refusal
	case r.Local:
		return Place{}, nil
	}
	return Place{controller: c, ctx: ctx, queue: q, cost: cost, since: time.Now()}, nil
}

// Turn waits until a little local work for a caller may begin, such as a refusal. It cannot fail.
func (c *Controller) Turn(class Class) { c.enter(context.Background(), c.local[class], 1) }

// WatchTurn waits until a watcher may be sent its events, and returns how long that took.
func (c *Controller) WatchTurn() time.Duration {
	waited, _ := c.enter(context.Background(), c.watch, 1)
	return waited
}

func (c *Controller) refusal(q *queue, waited time.Duration) *counter.Error {
	if q.needsPlaces && c.config.HasLeader != nil && !c.config.HasLeader() {
		err := counter.Errorf(counter.NoLeader, "no leader is known; try again, and if this lasts, check that a majority of the nodes is running")
		err.RetryAfter = retryAfter(0)
		return err
	}
	q.metrics.refused.Inc()
	err := counter.Errorf(counter.Overloaded, "the node has more requests than it can answer in time; nothing was changed; try again later")
	err.RetryAfter = retryAfter(waited)
	return err
}

// Refused callers are told to return at random times, so that they do not return as a crowd.
const (
	retrySpreadMin = 2 * time.Second
	retrySpreadMax = 10 * time.Second
)

// retryAfter spreads callers further the longer the backlog is.
func retryAfter(waited time.Duration) time.Duration {
	return 1 + rand.N(min(retrySpreadMin+waited, retrySpreadMax))
}
