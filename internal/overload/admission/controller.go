// Package admission decides when the work of clients begins, so that no load keeps Raft from running.
//
// Work waits in one of several queues (queue.go), which get their shares (shares.go) in short rounds
// (rounds.go). The next round begins when the network has been served (poller.go). A request that needs
// the leader also holds places while it runs (places.go). Clients are told when sending less would help
// (busy.go). Near the memory limit, fewer connections stay (memory.go). What callers can keep for long is
// divided among the same classes (pool.go).
//
// docs/decisions/0022-admission.md has the reasons.
package admission

import (
	"context"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tally/counter"
	"tally/internal/monitoring/metric"
)

// Class is a sort of caller. Each has its own share.
type Class int

// The classes, highest first.
const (
	Services Class = iota // and admins
	Users
	Visitors // guests, and callers without a valid token
	Classes  // the number of classes
)

// Config is what a Controller needs. All fields are optional.
type Config struct {
	// Scheduler is nil in a simulation. A node on a real network needs a Poller.
	Scheduler Scheduler
	// HasLeader reports whether the node knows a leader. Without one, load is not why requests wait.
	HasLeader func() bool
	// Connections returns the number of open client connections. Nil means enough for a crowd.
	Connections func() int
	// Memory is nil if there is no limit.
	Memory *Memory
	// ProposalsMax is how many proposals the leader accepts at a time.
	ProposalsMax int
}

// Scheduler shows when Raft has had the CPU. The controller makes one call at a time.
type Scheduler interface {
	// Poll takes as long as a message of another node would wait.
	Poll()
	// Settle returns when no goroutine waits for a CPU.
	Settle()
}

// gosched is a Scheduler for a node without real sockets.
type gosched struct{}

func (gosched) Poll()   { runtime.Gosched() }
func (gosched) Settle() { runtime.Gosched() }

// Controller admits the work of one node. It is safe for concurrent use.
type Controller struct {
	config           Config
	procs            int        // GOMAXPROCS
	Metrics          metric.Set // for the caller to register
	metrics          metrics
	addresses        knownAddresses
	loads            loads
	reserve, surplus slots // see findMemory
	stopping         atomic.Bool

	spareWaiters sync.Pool

	mu               sync.Mutex
	accept           *queue
	serviceReplies   *queue // apart, so that a gift overtakes likes on its way out, too
	crowdReplies     *queue
	probes           *queue // see Listener
	strangers, known entrance
	changes, reads   [Classes]*queue // apart, so that reads continue while a disk stalls
	requests         []*queue        // all changes and reads
	local, refusals  [Classes]*queue
	all              []*queue
	places           places
	round            round
	lastLatePoll     time.Time
	roundBegan       sync.Cond
	waking           int     // waiters that have left their queues, and have not run yet
	progress         float64 // see queue.advance
}

// The unit of cost is about that of a small request.
const (
	// itemsPerUnit is how many operations or results cost as much as the request that carries them.
	itemsPerUnit = 8
	// costMax is low, because the size of a read is only its limit, and it may find far less.
	costMax = 4
)

// A demand is what a piece of work is charged when it begins.
type demand struct {
	cost      int
	proposals int
}

// New returns a controller. It has a goroutine only while a round closes.
func New(config Config) *Controller {
	if config.Scheduler == nil {
		config.Scheduler = gosched{}
	}
	c := &Controller{config: config, procs: runtime.GOMAXPROCS(0), places: places{least: placesMin, burst: burstTime}}
	c.places.proposalsMax = max(queueProposalsMin, config.ProposalsMax/proposalsParts)
	c.reserve, c.surplus = make(slots, reserveConnections), make(slots, reserveConnections)
	c.spareWaiters.New = func() any { return newWaiter() }
	c.roundBegan.L = &c.mu
	c.metrics = newMetrics(c)
	c.accept = c.addQueue("accept", acceptsShare)
	c.known, c.strangers = c.addEntrance("_known"), c.addEntrance("")
	c.probes = c.addQueue("read_probe", requestsShare)
	c.serviceReplies, c.crowdReplies = c.addQueue("reply", repliesShare), c.addQueue("reply", repliesShare)
	for class, name := range [Classes]string{"services", "users", "visitors"} {
		c.local[class] = c.addQueue(name+"_local", requestsShare)
		c.changes[class], c.reads[class] = c.addRequestQueue(name), c.addRequestQueue(name)
		c.refusals[class] = c.addQueue(name+"_refused", refusalsShare)
	}
	c.changes[Services].mayBurst, c.reads[Services].mayBurst = true, true
	return c
}

func (c *Controller) addQueue(name string, share float64) *queue {
	q := &queue{share: share, metrics: c.metrics.ofQueue(name)}
	c.all = append(c.all, q)
	return q
}

func (c *Controller) addRequestQueue(name string) *queue {
	q := c.addQueue(name, requestsShare)
	q.needsPlaces = true
	c.requests = append(c.requests, q)
	return q
}

// BeginStop waits until the crowd's requests are read, or until ctx ends. Call it before a server stops,
// because their connections look idle, and would be closed without a response.
func (c *Controller) BeginStop(ctx context.Context) {
	c.stopping.Store(true)
	c.awaitEmpty(ctx, c.strangers.read)
}

// Drain waits until no request waits for its turn, or until ctx ends.
func (c *Controller) Drain(ctx context.Context) { c.awaitEmpty(ctx, c.requests...) }

func (c *Controller) awaitEmpty(ctx context.Context, queues ...*queue) {
	const interval = 5 * time.Millisecond
	for c.hasWaiters(queues) && ctx.Err() == nil {
		time.Sleep(interval)
	}
}

func (c *Controller) hasWaiters(queues []*queue) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(queues, func(q *queue) bool { return !q.isEmpty() })
}

// Close waits until the last round has closed.
func (c *Controller) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.round.isClosing() {
		c.roundBegan.Wait()
	}
}

// Request describes the work of a caller.
type Request struct {
	Class Class
	// Items is the number of its operations or results.
	Items int
	// Local means that it needs only this node's CPU, and so no place.
	Local bool
	// Change means that it may wait for the log.
	Change bool
	// Proposals is the number of its log entries, if that is known.
	Proposals int
}

// Begin waits until the request may begin, and the caller must then release the place. It refuses a
// request that could not finish before the deadline of ctx. The error is definite.
func (c *Controller) Begin(ctx context.Context, r Request) (Place, *counter.Error) {
	q := c.reads[r.Class]
	switch {
	case r.Local:
		q = c.local[r.Class]
	case r.Change:
		q = c.changes[r.Class]
	}
	d := demand{cost: min(1+r.Items/itemsPerUnit, costMax), proposals: r.Proposals}
	now := time.Now()
	c.loads.add(r, now)
	waited, admitted := c.enterAt(ctx, now, q, d)
	switch {
	case !admitted:
		c.loads.remove(r)
		return Place{}, c.refuse(q, r.Class, waited)
	case r.Local:
		c.loads.remove(r)
		return Place{}, nil
	}
	held := &placeContext{Context: ctx, controller: c, replies: c.crowdReplies}
	if r.Class == Services {
		held.replies = c.serviceReplies
	}
	return Place{ctx: held, request: r, queue: q, demand: d, since: now.Add(waited), waited: waited}, nil
}

// Turn waits until a little local work for a caller may begin, such as a refusal. It cannot fail.
func (c *Controller) Turn(class Class) { c.enter(context.Background(), c.local[class], 1) }

// refuse waits for the turn of a refusal, and only then allocates it, because a crowd times out at once.
func (c *Controller) refuse(q *queue, class Class, waited time.Duration) *counter.Error {
	lacksLeader := q.needsPlaces && c.config.HasLeader != nil && !c.config.HasLeader()
	c.enter(context.Background(), c.refusals[class], 1)
	if lacksLeader && c.stopping.Load() {
		return counter.Errorf(counter.ShuttingDown, "the node is shutting down; ask another node")
	}
	if lacksLeader {
		err := counter.Errorf(counter.NoLeader, "no leader is known; try again, and if this lasts, check that a majority of the nodes is running")
		err.RetryAfter = retryAfter(0)
		return err
	}
	return refuseForLoad(q, waited)
}

func refuseForLoad(q *queue, waited time.Duration) *counter.Error {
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
