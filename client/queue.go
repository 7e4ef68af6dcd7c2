package client

import (
	"container/list"
	"context"
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// requestsMax limits the requests in flight, because each can need a connection.
	requestsMax = 512
	// For each eagerRequests of its kind in flight, a request waits lingerTime for more calls. If the
	// cluster is slow it waits longer, so that requests grow in size and not in number.
	eagerRequests = 8
	lingerTime    = 10 * time.Millisecond
	// sharedBytesMax limits the parts of one request.
	sharedBytesMax = 256 << 10
)

// queue is the way out for all attempts of calls. It fills requests with calls, and starts them
// while the load is below the limit. A request is always sent after all of its calls began.
type queue struct {
	// send sends a request for several calls, and sets their answers.
	send func(context.Context, *flight) pressure
	// room returns how many requests the open files allow.
	room func() int

	mu             sync.Mutex
	limiter        limiter
	first, retries line
	requests       int              // in flight
	byKind         map[kind]int     // requests in flight
	open           map[kind]*flight // the requests that calls can join
	newestUntil    time.Time        // see overdueLocked
	sharedAt       time.Time        // when a shared request was last served
}

// line has either the first attempts or the retries.
type line struct {
	waiting list.List // of *flight, oldest first
	load    int       // in flight
}

// kind has everything that calls must have in common to share a request.
type kind struct {
	form  *sharedForm // nil for a call that is sent alone
	token string
	left  time.Duration // until the deadline; see roundTime
	retry bool
	// unknown means that an earlier attempt may have been applied.
	unknown bool
}

// waiter is a call in a flight.
type waiter struct {
	ctx      context.Context
	part     []byte // see request, which is reused when the call has left
	key      string // the idempotency key of a change
	deadline time.Time
	allowed  time.Duration // the time limit of the attempt
	answer   answer
}

// flight is a request in the queue or in flight. It is guarded by queue.mu until done is closed.
type flight struct {
	kind
	stage    stage
	done     chan struct{}
	calls    []*waiter
	bytes    int
	deadline time.Time     // the first of its calls
	allowed  time.Duration // the shortest of its calls

	line   *line
	place  *list.Element
	timers []*time.Timer
	queued time.Time
	linger time.Duration // how long it waits for more calls

	sent      time.Time
	load      float64       // of the client at that time
	abandoned int           // calls that have left since
	delay     time.Duration // see request
	cancel    context.CancelFunc
}

type stage int

const (
	waiting    stage = iota
	dropped          // it is never sent
	collecting       // it counts as in flight, but calls can still join and leave
	single           // its only call sends it, and then calls finish
	shared           // the queue sends it
)

// pressure is what a request has shown about the load of the cluster.
type pressure int

const (
	unmeasured pressure = iota
	served
	overloaded
	timedOut
)

func newQueue(send func(context.Context, *flight) pressure, room func() int) *queue {
	return &queue{send: send, room: room, byKind: map[kind]int{}, open: map[kind]*flight{}}
}

func (f *flight) size() int { return requestLoad + len(f.calls) }

// needsAllTime reports whether an attempt may take nearly all the time of its call, as with one endpoint.
func (f *flight) needsAllTime() bool { return f.allowed > f.left*3/4 }

// join adds a call to a request. The call must wait for the flight's done, or leave.
func (q *queue) join(k kind, w *waiter) *flight {
	q.mu.Lock()
	defer q.mu.Unlock()
	f := q.open[k]
	isNew := f == nil || w.deadline.Sub(f.deadline) > k.left/4
	if isNew {
		f = &flight{kind: k, done: make(chan struct{}), deadline: w.deadline, allowed: w.allowed, line: &q.first, queued: time.Now()}
		if k.retry {
			f.line = &q.retries
		}
		linger := max(lingerTime, q.limiter.latency/eagerRequests)
		f.linger = min(linger*time.Duration(q.byKind[k]/eagerRequests), w.allowed/4, q.spareLocked(f)/4)
		f.place = f.line.waiting.PushBack(f)
		q.open[k] = f
	}
	f.add(w)
	full := k.form == nil || len(f.calls) >= min(k.form.partsMax, int(q.limiter.limit()/2)) || f.bytes >= sharedBytesMax
	if full {
		q.closeLocked(f)
	}
	if isNew || full {
		q.advanceLocked()
	}
	if isNew && f.stage == waiting {
		q.afterLocked(f, q.spareLocked(f), func() { q.dropLocked(f) })
		q.planYieldLocked(f)
		if !full && f.linger > 0 {
			q.afterLocked(f, f.linger, q.advanceLocked)
		}
	}
	return f
}

func (f *flight) add(w *waiter) {
	f.calls = append(f.calls, w)
	f.bytes += len(w.part)
	f.allowed = min(f.allowed, w.allowed)
	if w.deadline.Before(f.deadline) {
		f.deadline = w.deadline
	}
	if f.stage == collecting {
		f.line.load++
	}
}

// leave ends the wait of a call, and reports whether its request may have been sent.
func (q *queue) leave(f *flight, w *waiter) (sent bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.overdueLocked(f)
	switch f.stage {
	case waiting, collecting:
		f.calls = slices.DeleteFunc(f.calls, func(other *waiter) bool { return other == w })
		if f.stage == collecting {
			f.line.load--
		} else if len(f.calls) == 0 {
			q.dropLocked(f)
		}
	case single:
		q.releaseLocked(f)
	case shared:
		f.abandoned++
		if f.abandoned == len(f.calls) {
			f.cancel()
		}
	case dropped:
	}
	return f.stage == shared
}

// finish records the end of a request.
func (q *queue) finish(f *flight, p pressure) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p == overloaded || p == timedOut {
		q.overdueLocked(f)
	}
	if p == served && f.stage == shared {
		q.sharedAt = time.Now()
	}
	q.limiter.adapt(f, p, q.loadLocked())
	q.releaseLocked(f)
}

// outlook returns the latency to expect, and whether shared requests have recently got through.
func (q *queue) outlook() (latency time.Duration, shares bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.limiter.latency, time.Since(q.sharedAt) < sharedProofTime
}

func (q *queue) loadLocked() float64 { return float64(q.first.load + q.retries.load) }

// spareLocked returns how much longer a request can wait, and still be answered in time.
func (q *queue) spareLocked(f *flight) time.Duration {
	latency := q.limiter.latency
	wanted := min(max(3*latency, attemptTimeMin), f.left/2)
	needed := min(latency+latency/8, f.left-f.left/16) // a new call always gets its chance
	margin := max(wanted, needed)
	if f.unknown { // it has nothing to lose, and after an election the latency is soon far lower
		margin = min(margin, f.left/4)
	}
	return time.Until(f.deadline) - margin
}

// afterLocked calls do with the lock after a time, if the request still waits.
func (q *queue) afterLocked(f *flight, wait time.Duration, do func()) {
	wait = max(wait, 1) // a timer that is already due can crash the race detector in virtual time
	f.timers = append(f.timers, time.AfterFunc(wait, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if f.stage == waiting {
			do()
		}
	}))
}

// planYieldLocked makes sure that a tentative limit does not fail a request. The network may just have
// become slow, so the request leaves while its attempt can still take all the time that it is allowed.
// If that means at once, it still waits briefly, and longer if a request of about its age has been served.
func (q *queue) planYieldLocked(f *flight) {
	if q.limiter.isFirm() {
		return
	}
	q.afterLocked(f, min(q.spareLocked(f), f.left/2)*3/4, func() { q.yieldLocked(f) })
	if soon := f.left / 16; f.needsAllTime() {
		q.afterLocked(f, soon, func() {
			if f.queued.Sub(q.limiter.servedAt) > soon {
				q.yieldLocked(f)
			}
		})
	}
}

// yieldLocked starts a request beyond a tentative limit. A retry takes a first attempt with it, because
// the load might otherwise never fall below the limit.
func (q *queue) yieldLocked(f *flight) {
	if q.limiter.isFirm() {
		return
	}
	if first := q.nextLocked(&q.first); f.retry && first != nil && q.hasFilesLocked() {
		q.startOrDropLocked(first)
	}
	if q.hasFilesLocked() {
		q.startOrDropLocked(f)
	}
}

// advanceLocked starts requests while there is room.
func (q *queue) advanceLocked() {
	for q.hasFilesLocked() && q.loadLocked() < q.limiter.limit() {
		// Retries can settle unknown outcomes, so they go first until they are half of the load.
		f, retry := q.nextLocked(&q.first), q.nextLocked(&q.retries)
		if f == nil || retry != nil && q.retries.load <= q.first.load {
			f = retry
		}
		if f == nil {
			return
		}
		q.startOrDropLocked(f)
	}
}

func (q *queue) startOrDropLocked(f *flight) {
	if f.timers != nil && q.spareLocked(f) < 0 {
		q.dropLocked(f)
	} else {
		q.startLocked(f)
	}
}

func (q *queue) hasFilesLocked() bool {
	return q.requests == 0 || q.requests < requestsMax && q.requests < q.room()
}

// nextLocked returns the request of a line whose turn it is, or nil.
func (q *queue) nextLocked(l *line) *flight {
	at, step := l.waiting.Front(), (*list.Element).Next
	if time.Now().Before(q.newestUntil) {
		at, step = l.waiting.Back(), (*list.Element).Prev
	}
	for ; at != nil; at = step(at) {
		if f := at.Value.(*flight); q.open[f.kind] != f || q.byKind[f.kind] < eagerRequests || time.Since(f.queued) >= f.linger {
			return f
		}
	}
	return nil
}

// overdueLocked records that a call has waited too long. The next oldest would be sent just before
// their callers give up, so the newest go first for a while. Always doing so would starve calls.
func (q *queue) overdueLocked(f *flight) {
	if until := time.Now().Add(time.Since(f.queued) / 4); until.After(q.newestUntil) {
		q.newestUntil = until
	}
}

func (q *queue) dropLocked(f *flight) {
	q.overdueLocked(f)
	f.dequeue(dropped)
	q.closeLocked(f)
	close(f.done)
}

func (f *flight) dequeue(next stage) {
	f.stage = next
	f.line.waiting.Remove(f.place)
	for _, timer := range f.timers {
		timer.Stop()
	}
}

// closeLocked lets no more calls join a request.
func (q *queue) closeLocked(f *flight) {
	if q.open[f.kind] == f {
		delete(q.open, f.kind)
	}
}

func (q *queue) startLocked(f *flight) {
	f.dequeue(collecting)
	f.line.load += f.size()
	q.requests++
	q.byKind[f.kind]++
	if f.form == nil || len(f.calls) == 1 && q.byKind[f.kind] == 1 {
		q.sealLocked(f)
	} else {
		go q.collect(f)
	}
}

// sealLocked fixes the calls of a request, and decides who sends it.
func (q *queue) sealLocked(f *flight) {
	q.closeLocked(f)
	f.sent, f.load = time.Now(), q.loadLocked()
	switch len(f.calls) {
	case 0:
		q.releaseLocked(f)
	case 1:
		f.stage = single
		close(f.done)
	default:
		f.stage = shared
	}
}

// collect sends a request that calls may share.
func (q *queue) collect(f *flight) {
	runtime.Gosched() // lets the goroutines that a reply has just woken make their next calls
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	q.mu.Lock()
	f.cancel = cancel
	q.sealLocked(f)
	q.mu.Unlock()
	if f.stage == shared {
		p := q.send(ctx, f)
		close(f.done)
		q.finish(f, p)
	}
}

func (q *queue) releaseLocked(f *flight) {
	f.line.load -= f.size()
	q.requests--
	q.byKind[f.kind]--
	if q.byKind[f.kind] == 0 {
		delete(q.byKind, f.kind)
	}
	q.advanceLocked()
}
