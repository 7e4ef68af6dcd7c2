package client

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// Limits of a lane.
const (
	// laneRequestsMax is how many requests of a lane are in progress at once.
	laneRequestsMax = 8
	// lanePatience is how long calls wait for one of these requests to end. Then the requests no
	// longer count, because a slow change or a hanging connection must not hold up later calls.
	lanePatience = 10 * time.Millisecond
	// lanePatienceMax limits the wait, which doubles as long as no request ends.
	lanePatienceMax = 160 * time.Millisecond
	// sharedBytesMax limits the parts of one request.
	sharedBytesMax = 256 << 10
)

// laneKey has everything that calls must have in common to share a request.
type laneKey struct {
	to    *endpoint
	form  *sharedForm
	token string
	limit time.Duration // see roundLimit
}

// lanes decides which calls share a request. A call with nothing else in progress in its lane is
// sent at once. Any other call joins the queue, and a sender goroutine takes the whole queue. Only
// queued calls are taken, so a request is always sent after all of its calls began.
type lanes struct {
	// send sends a request for the calls, and sets their answers.
	send func(ctx context.Context, key laneKey, calls []*waiter)
	// jitter is the same for the backoff of all calls, so that those of one request are retried together.
	jitter float64

	mu    sync.Mutex
	byKey map[laneKey]*lane // without idle lanes
}

// lane is guarded by lanes.mu.
type lane struct {
	key        laneKey
	requests   int  // in progress, including the one that a sender is about to take the queue for
	collecting bool // a sender is about to take the queue
	queue      []*waiter
	patience   *time.Timer // runs while the queue waits for the end of a request
	// stalled is how long calls wait while no request ends, or 0. A stalled lane sends one request
	// after each wait, so that a node that hangs gets few connections.
	stalled time.Duration
}

// hasRoom reports whether the queue can be sent now.
func (l *lane) hasRoom() bool {
	if l.stalled > 0 && len(l.queue) < l.key.form.partsMax {
		return l.requests == 0
	}
	return l.requests < laneRequestsMax
}

// wait returns how long the queue waits for room.
func (l *lane) wait() time.Duration { return max(lanePatience, l.stalled) }

// waiter is a call in a queue, or in a shared request.
type waiter struct {
	ctx      context.Context
	part     []byte    // see request, which is reused when the call has left
	key      string    // the idempotency key of a change
	deadline time.Time // of the attempt
	done     chan struct{}
	answer   answer // may be read after done is closed

	// Guarded by lanes.mu.
	left   bool    // the call has stopped waiting
	flight *flight // the request that has taken the call
	turn   *lane   // set if no other call was in the queue, so that the call sends its own request
}

// flight is a shared request. It is cancelled when all of its calls have left.
type flight struct {
	calls  int
	cancel context.CancelFunc
}

// join returns a lane if the call may send its own request, after which it must call finish.
// Otherwise it queues w.
func (ls *lanes) join(key laneKey, w *waiter) (turn *lane) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byKey[key]
	if l == nil {
		l = &lane{key: key, requests: 1}
		ls.byKey[key] = l
		return l
	}
	w.done = make(chan struct{})
	l.queue = append(l.queue, w)
	ls.advanceLocked(l)
	return nil
}

// leave ends the wait of a call, and reports whether its request may have been sent.
func (ls *lanes) leave(w *waiter) (sent bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	w.left = true
	switch {
	case w.turn != nil:
		w.turn.requests--
		ls.advanceLocked(w.turn)
	case w.flight != nil:
		if w.flight.calls--; w.flight.calls == 0 {
			w.flight.cancel()
		}
	}
	return w.flight != nil
}

// finish records the end of a request.
func (ls *lanes) finish(l *lane) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l.requests--
	if newest := ls.byKey[l.key]; newest != nil && newest.stalled > 0 {
		newest.stalled = 0
		ls.advanceLocked(newest)
	}
	ls.advanceLocked(l)
}

// advanceLocked does what the lane needs after a change of its queue or its requests.
func (ls *lanes) advanceLocked(l *lane) {
	switch {
	case l.collecting:
	case len(l.queue) == 0:
		if l.requests == 0 && ls.byKey[l.key] == l {
			delete(ls.byKey, l.key)
		}
	case l.hasRoom():
		if l.patience != nil {
			l.patience.Stop()
			l.patience = nil
		}
		l.requests++
		l.collecting = true
		go ls.sendQueue(l)
	case l.patience == nil:
		l.patience = time.AfterFunc(l.wait(), func() { ls.overtake(l) })
	}
}

// overtake moves the queue to a new lane, and leaves the slow requests in the old one.
func (ls *lanes) overtake(slow *lane) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if slow.patience == nil || ls.byKey[slow.key] != slow {
		return // a request has ended just in time
	}
	l := &lane{key: slow.key, queue: slow.queue, stalled: min(2*slow.wait(), lanePatienceMax, slow.key.limit/4)}
	slow.queue = nil
	ls.byKey[l.key] = l
	ls.advanceLocked(l)
}

// sendQueue sends one request for the calls in the queue.
func (ls *lanes) sendQueue(l *lane) {
	runtime.Gosched() // lets the goroutines that a reply has just woken make their next calls
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	calls := ls.take(l, cancel)
	if calls == nil {
		return
	}
	ls.send(ctx, l.key, calls)
	for _, w := range calls {
		close(w.done)
	}
	ls.finish(l)
}

// take removes as many calls from the queue as fit a request. It returns nil unless there are several.
func (ls *lanes) take(l *lane, cancel context.CancelFunc) []*waiter {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	defer ls.advanceLocked(l)
	l.collecting = false
	calls := make([]*waiter, 0, min(len(l.queue), l.key.form.partsMax))
	for size := 0; len(l.queue) > 0 && len(calls) < l.key.form.partsMax && size < sharedBytesMax; {
		w := l.queue[0]
		l.queue[0], l.queue = nil, l.queue[1:]
		if !w.left {
			calls, size = append(calls, w), size+len(w.part)
		}
	}
	switch len(calls) {
	case 0:
		l.requests--
		return nil
	case 1:
		calls[0].turn = l
		close(calls[0].done)
		return nil
	}
	f := &flight{calls: len(calls), cancel: cancel}
	for _, w := range calls {
		w.flight = f
	}
	return calls
}
