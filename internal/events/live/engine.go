// Package live keeps the results of queries current for any number of viewers.
//
// A Viewer has parts, which it shares with all viewers of the same read. A part belongs to the
// topics whose changes can affect it:
//
//	event -> topic (dirty) -> part (read and encoded once) -> Viewer (woken) -> Sink
//
// The goroutine that applies the log only marks topics. One goroutine makes rounds: it reads the
// parts of the topics that are due, queues their viewers, and wakes the first ones. A part has only
// its newest Value, so no message waits for a slow viewer. Between rounds, the goroutine rests.
//
// A Presence counts a viewer in a counter. The node holds a lease for it, and renews the viewer's
// contribution three times per ttl (presence.go). While the node's own state would refuse that, as in a
// closed group, the lease waits and proposes nothing (preconditions.go).
//
// Nodes do not know of each other's viewers. A node that loses a viewer therefore withdraws nothing, but
// proposes a farewell, which shortens the contribution's deadline to the viewer's Stay (departure.go).
// A node that still has a Presence of that viewer sees the farewell in the log, and renews the
// contribution before it expires (losses.go).
//
// The package knows nothing of HTTP or of permissions.
package live

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"tally/counter"
	"tally/internal/overload/admission"
	"tally/internal/state/query"
)

const (
	// Interval is the time between two reads of a busy part.
	Interval = 100 * time.Millisecond
	// personalInterval is the same for a personal part, if the changes are those of other users.
	personalInterval = time.Second
	// LateAfter is the wait for a turn from which a viewer or a watcher is reported as late.
	LateAfter = 2 * time.Second
	// tickInterval is how often each Sink gets a Tick.
	tickInterval = time.Second
	// restMin limits the rounds that find nothing to do.
	restMin = time.Millisecond
)

// Backend is the node whose state the engine reads. cluster.Node describes the methods.
type Backend interface {
	Query(ctx context.Context, caller counter.Caller, parts []query.Part, stale bool) (query.Reply, error)
	RankingStamps() query.Stamps
	TryProposeAll(ctx context.Context, mutations []*counter.Mutation) (_ []counter.Result, _ []*counter.Error, backlog bool)
}

// Config is what an Engine needs. Only Registerer may be nil.
type Config struct {
	// SharesMax limits the viewers, as an admission.Pool. Each takes one share for every partsPerShare parts.
	SharesMax int
	// CPUs is how many CPUs the node has. 0 means GOMAXPROCS.
	CPUs int
	// Refusal returns why this node cannot serve viewers, nil if it can. It must return an error
	// before Close is called.
	Refusal func() error
	// Published returns the newest revision whose events Publish has got.
	Published func() uint64
	// Refused counts the viewers over SharesMax.
	Refused    prometheus.Counter
	Registerer prometheus.Registerer
}

// Engine serves the live queries of a node. Its methods are safe for concurrent use.
type Engine struct {
	config Config
	topics topics
	shares *admission.Pool
	// Each class has its own loop, so that no renewal waits behind those of a lower class.
	presence [admission.Classes]presence

	work     chan struct{} // holds a value when a round may have something to do
	everyone atomic.Bool   // the next round wakes all viewers
	losses   atomic.Uint64 // how often LoseContact has ended the viewers
	stopping atomic.Bool   // see AnnounceStop
	ctx      context.Context
	stop     context.CancelFunc
	running  sync.WaitGroup

	delays   prometheus.Histogram
	lastLate prometheus.Gauge
	reads    prometheus.Counter

	values sync.RWMutex // guards part.value, so that viewers get the values of a round together

	mu      sync.Mutex // is taken before topics.mu; also guards part.viewers and topic.parts
	backend Backend    // of the newest viewer
	parts   map[string]*part
	viewers map[*Viewer]struct{} // those that have started
	asking  []*Viewer            // to be woken by the next round
}

// Open starts an engine.
func Open(config Config) *Engine {
	e := &Engine{config: config, work: make(chan struct{}, 1), parts: map[string]*part{}, viewers: map[*Viewer]struct{}{}}
	e.shares = admission.NewPool(int64(config.SharesMax))
	e.topics.init()
	factory := promauto.With(config.Registerer)
	for class := range e.presence {
		e.presence[class].init()
	}
	factory.NewGaugeFunc(prometheus.GaugeOpts{Name: "tally_live_presences", Help: "Contributions that this node keeps alive for users who are present."}, e.countLeases)
	e.delays = factory.NewHistogram(prometheus.HistogramOpts{Name: "tally_live_delay_seconds",
		Help: "How long the clients of a live query wait for their turn after one of its parts has changed.", Buckets: prometheus.ExponentialBuckets(0.001, 4, 7)})
	e.lastLate = factory.NewGauge(prometheus.GaugeOpts{Name: "tally_live_last_late_time_seconds",
		Help: "When a live query was last delayed by seconds, in Unix time."})
	e.reads = factory.NewCounter(prometheus.CounterOpts{Name: "tally_live_reads_total", Help: "Reads of parts of live queries. One read serves all clients that watch the part."})
	factory.NewGaugeFunc(prometheus.GaugeOpts{Name: "tally_live_queries", Help: "Open live queries."}, func() float64 {
		e.mu.Lock()
		defer e.mu.Unlock()
		return float64(len(e.viewers))
	})
	e.ctx, e.stop = context.WithCancel(context.Background())
	e.running.Go(e.run)
	e.running.Go(e.watchContact)
	for class := range e.presence {
		e.running.Go(func() { e.presence[class].run(e.ctx, e.mayShorten) })
	}
	return e
}

// Close wakes all viewers, which then find the error of Config.Refusal, and waits for the goroutines
// of the engine.
func (e *Engine) Close() {
	e.stop()
	e.running.Wait()
}

// Publish marks what the events of an applied entry have changed. Its time does not depend on the
// number of viewers.
func (e *Engine) Publish(events []counter.Event) {
	e.noteRemovals(events)
	if e.topics.publish(events) {
		signal(e.work)
	}
}

// Restored makes the engine read all parts and renew all presences, because a snapshot has replaced the
// state.
func (e *Engine) Restored() {
	for class := range e.presence {
		losses := &e.presence[class].losses
		losses.unknown.Store(losses.wanted.Load())
	}
	e.topics.markAll()
	signal(e.work)
}

// WakeAll wakes all viewers, even if nothing has changed.
func (e *Engine) WakeAll() {
	e.everyone.Store(true)
	signal(e.work)
}

func signal(work chan<- struct{}) {
	select {
	case work <- struct{}{}:
	default:
	}
}
