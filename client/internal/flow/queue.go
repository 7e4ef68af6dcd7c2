// Package flow decides when the calls of a client are sent, and which of them share a request.
//
// The load of a queue is the number of its calls in flight. A request is sent when all of this holds:
//
//   - The requests in flight are below the cap (cap.go).
//   - The load is below the limit (limit.go), or the limit is soft and has held the request long enough.
//   - It is full, has lingered for more calls, or few requests of its kind are in flight.
//   - The callers of the last reply have run, or have had wakeTimeMax to do so.
//
// The oldest request goes first, and the newest while calls are timing out. A request is dropped at its
// deadline, or if it has too little time left for the delay that a busy node reports.
//
// docs/decisions/0019-shared-requests.md says what fails without each rule.
package flow

import (
	"container/list"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// For each EagerRequests of its kind in flight, a request waits lingerTime for more calls.
	EagerRequests = 8
	lingerTime    = 10 * time.Millisecond
	// wakeTimeMax limits the wait for the callers of a reply, who need a CPU that others may keep busy.
	wakeTimeMax = 5 * time.Millisecond
	// bytesMax limits the calls of one request.
	bytesMax = 256 << 10
)

// Queue fills requests with calls, and starts them. A request is always sent after all of its calls began.
type Queue[P comparable, V any] struct {
	cap  *Cap
	send func(context.Context, *Request[P, V]) Result
	// waking is closed when the callers of the last shared reply have run. It is nil before the first.
	waking atomic.Pointer[chan struct{}]

	mu          sync.Mutex
	limit       limit
	waiting     list.List                  // of *Request, oldest first
	open        map[kind[P]]*Request[P, V] // the requests that calls can join
	load        int
	requests    int             // in flight
	byKind      map[kind[P]]int // requests in flight
	newestUntil time.Time       // see preferNewestLocked
}

// NewQueue returns a queue that calls send for each request with several calls.
func NewQueue[P comparable, V any](c *Cap, send func(context.Context, *Request[P, V]) Result) *Queue[P, V] {
	return &Queue[P, V]{cap: c, send: send, byKind: map[kind[P]]int{}, open: map[kind[P]]*Request[P, V]{}}
}

// Status is how the wait of a call has ended.
type Status int

// The statuses.
const (
	Unsent    Status = iota // its time is over, or its context has ended
	Alone                   // the caller must send the request, and then call Finish
	Answered                // send has returned
	Abandoned               // its context has ended, and the request may have been sent
)

// Wait adds a call to a request, and waits for it. The request is nil unless the call is Alone or Answered.
func (q *Queue[P, V]) Wait(ctx context.Context, c *Call[P, V]) (*Request[P, V], Status) {
	r := q.join(c)
	select {
	case <-ctx.Done():
		return nil, q.leave(r, c)
	case <-r.done:
	}
	switch r.stage {
	case single:
		return r, Alone
	case shared:
		r.resume()
		return r, Answered
	default:
		return nil, Unsent
	}
}

// Finish records the end of a request.
func (q *Queue[P, V]) Finish(r *Request[P, V], result Result) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if result.Outcome == TimedOut {
		q.preferNewestLocked(r)
	}
	q.limit.record(sample{Result: result, calls: len(r.Calls), load: r.load, attemptTime: r.AttemptTime}, q.load)
	q.releaseLocked(r)
}

func (q *Queue[P, V]) join(c *Call[P, V]) *Request[P, V] {
	k := c.kind()
	q.mu.Lock()
	defer q.mu.Unlock()
	r := q.open[k]
	isNew := r == nil || c.Deadline.Sub(r.Deadline) > k.timeout/4
	if isNew {
		r = &Request[P, V]{Deadline: c.Deadline, AttemptTime: c.AttemptTime, kind: k, done: make(chan struct{}), Queued: time.Now()}
		r.linger = min(lingerTime*time.Duration(q.byKind[k]/EagerRequests), c.AttemptTime/4, holdTime(k.timeout, c.AttemptTime))
		r.place = q.waiting.PushBack(r)
		q.open[k] = r
	}
	r.add(c)
	if r.stage == collecting {
		q.load++
	}
	isFull := len(r.Calls) >= min(c.CallsMax, int(q.limit.calls()/2)) || r.bytes >= bytesMax
	if isFull {
		q.closeLocked(r)
	}
	if isNew || isFull {
		q.advanceLocked()
	}
	if isNew && r.stage == waiting {
		q.setTimersLocked(r)
	}
	return r
}

func (q *Queue[P, V]) setTimersLocked(r *Request[P, V]) {
	if q.open[r.kind] == r && r.linger > 0 {
		q.afterLocked(r, r.linger, q.advanceLocked)
	}
	q.holdLocked(r)
	q.afterLocked(r, q.spareTimeLocked(r), func() { q.dropLocked(r) })
}

// holdLocked starts a request when the limit no longer holds it, even if no response comes until then.
func (q *Queue[P, V]) holdLocked(r *Request[P, V]) {
	q.afterLocked(r, q.holdTimeLeftLocked(r), func() {
		q.advanceLocked() // a limit that has become soft has more room
		switch {
		case r.stage != waiting:
		case q.holdTimeLeftLocked(r) > 0:
			q.holdLocked(r)
		case q.cap.allows(q.requests):
			q.startOrDropLocked(r)
		}
	})
}

func (q *Queue[P, V]) holdTimeLeftLocked(r *Request[P, V]) time.Duration {
	if q.limit.isHard() {
		return q.limit.hardTimeLeft()
	}
	return holdTime(r.kind.timeout, r.AttemptTime) - time.Since(r.Queued)
}

// spareTimeLocked returns how much longer a request can wait.
func (q *Queue[P, V]) spareTimeLocked(r *Request[P, V]) time.Duration {
	return time.Until(r.Deadline) - q.limit.timeNeeded(r.kind.timeout)
}

// afterLocked calls do with the lock after a time, if the request still waits.
func (q *Queue[P, V]) afterLocked(r *Request[P, V], wait time.Duration, do func()) {
	wait = max(wait, 1) // a timer that is already due can crash the race detector in virtual time
	r.timers = append(r.timers, time.AfterFunc(wait, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if r.stage == waiting {
			do()
		}
	}))
}

func (q *Queue[P, V]) leave(r *Request[P, V], c *Call[P, V]) Status {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.preferNewestLocked(r)
	switch r.stage {
	case waiting, collecting:
		r.Calls = slices.DeleteFunc(r.Calls, func(other *Call[P, V]) bool { return other == c })
		if r.stage == collecting {
			q.load--
		} else if len(r.Calls) == 0 {
			q.dropLocked(r)
		}
	case single:
		q.releaseLocked(r)
	case shared:
		r.resume()
		r.abandoned++
		if r.abandoned == len(r.Calls) {
			r.cancel()
		}
		return Abandoned
	case dropped:
	}
	return Unsent
}

// advanceLocked starts requests while there is room.
func (q *Queue[P, V]) advanceLocked() {
	for float64(q.load) < q.limit.calls() {
		r := q.nextLocked()
		if r == nil || !q.cap.allows(q.requests) {
			return
		}
		q.startOrDropLocked(r)
	}
}

// nextLocked returns the request whose turn it is, or nil.
func (q *Queue[P, V]) nextLocked() *Request[P, V] {
	at, step := q.waiting.Front(), (*list.Element).Next
	if time.Now().Before(q.newestUntil) {
		at, step = q.waiting.Back(), (*list.Element).Prev
	}
	for ; at != nil; at = step(at) {
		if r := at.Value.(*Request[P, V]); !q.lingersLocked(r) {
			return r
		}
	}
	return nil
}

func (q *Queue[P, V]) lingersLocked(r *Request[P, V]) bool {
	return q.open[r.kind] == r && q.byKind[r.kind] >= EagerRequests && time.Since(r.Queued) < r.linger
}

// preferNewestLocked records that a call has waited too long. The next oldest would be sent just before
// their callers give up, so the newest go first for a while. Always doing so would starve calls.
func (q *Queue[P, V]) preferNewestLocked(late *Request[P, V]) {
	if until := time.Now().Add(time.Since(late.Queued) / 4); until.After(q.newestUntil) {
		q.newestUntil = until
	}
}

func (q *Queue[P, V]) startOrDropLocked(r *Request[P, V]) {
	hasWaited := r.timers != nil
	if hasWaited && q.spareTimeLocked(r) <= 0 {
		q.dropLocked(r)
		return
	}
	q.dequeueLocked(r, collecting)
	q.load += len(r.Calls)
	q.requests++
	q.cap.requests.Add(1)
	q.byKind[r.kind]++
	if r.Calls[0].CallsMax == 0 || len(r.Calls) == 1 && q.byKind[r.kind] == 1 {
		q.sealLocked(r)
	} else {
		go q.collect(r)
	}
}

func (q *Queue[P, V]) dropLocked(r *Request[P, V]) {
	q.preferNewestLocked(r)
	q.dequeueLocked(r, dropped)
	q.closeLocked(r)
	close(r.done)
}

func (q *Queue[P, V]) dequeueLocked(r *Request[P, V], next stage) {
	r.stage = next
	q.waiting.Remove(r.place)
	for _, timer := range r.timers {
		timer.Stop()
	}
}

// closeLocked lets no more calls join a request.
func (q *Queue[P, V]) closeLocked(r *Request[P, V]) {
	if q.open[r.kind] == r {
		delete(q.open, r.kind)
	}
}

// sealLocked fixes the calls of a request, and decides who sends it.
func (q *Queue[P, V]) sealLocked(r *Request[P, V]) {
	q.closeLocked(r)
	r.Sent, r.load = time.Now(), q.load
	switch len(r.Calls) {
	case 0:
		q.releaseLocked(r)
	case 1:
		r.stage = single
		close(r.done)
	default:
		r.stage, r.allResumed = shared, make(chan struct{})
	}
}

// collect sends a request that calls may share.
func (q *Queue[P, V]) collect(r *Request[P, V]) {
	// Let the goroutines that a reply has just woken make their next calls. Gosched alone would return
	// after about 60 of them.
	if waking := q.waking.Load(); waking != nil {
		<-*waking
	}
	runtime.Gosched()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	q.mu.Lock()
	r.cancel = cancel
	q.sealLocked(r)
	q.mu.Unlock()
	if r.stage == shared {
		result := q.send(ctx, r)
		q.wake(r)
		q.Finish(r, result) // only now, or the first caller would find nothing in flight, and go alone
	}
}

// wake ends the wait of a shared request's callers, and returns when they have run.
func (q *Queue[P, V]) wake(r *Request[P, V]) {
	waking := make(chan struct{})
	defer close(waking)
	q.waking.Store(&waking)
	close(r.done)
	select {
	case <-r.allResumed:
	case <-time.After(wakeTimeMax):
	}
}

func (q *Queue[P, V]) releaseLocked(r *Request[P, V]) {
	q.load -= len(r.Calls)
	q.requests--
	q.cap.requests.Add(-1)
	q.byKind[r.kind]--
	if q.byKind[r.kind] == 0 {
		delete(q.byKind, r.kind)
	}
	q.advanceLocked()
}
