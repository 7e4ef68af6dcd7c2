package ratelimit

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"
)

// Defaults of Config.
const (
	DefaultCallsMax = 20
	DefaultWindow   = 5 * time.Second
)

// Limits of Config.
const (
	// CallsMaxMax is the largest allowed CallsMax. It bounds the memory per user, at 4 bytes per
	// call.
	CallsMaxMax = 10_000
	// WindowMax is the largest allowed Window. It is far below 2^31 ms, at which the packed times
	// of calls wrap around.
	WindowMax = time.Hour
)

// checksPerCall is how many users each call checks for being idle. It must be more than one,
// because each call can add a user.
const checksPerCall = 2

// Config configures a limit. Nodes may have different configurations; the leader's applies.
type Config struct {
	// CallsMax is the number of calls that a user may make in any Window: 1 to CallsMaxMax, 0 for
	// DefaultCallsMax.
	CallsMax int
	// Window is in whole seconds, because the HTTP headers have no fractions: 1 s to WindowMax, 0
	// for DefaultWindow.
	Window time.Duration
}

// Verdict is the decision about one call.
type Verdict struct {
	// OK means that the call is admitted and counted.
	OK bool
	// AtMs is the time at which the call was counted, in Unix milliseconds. It is the time passed
	// to Admit or the latest time seen, whichever is later. The command must be stamped with AtMs,
	// because Note and Return use it to find the call.
	AtMs int64
	// Remaining is how many more calls the user may make now.
	Remaining int
	// RetryAfter is the time until Remaining increases. It is positive and at most the window. A
	// refused call will succeed after this delay, unless the user makes another call first.
	RetryAfter time.Duration
}

// Limiter counts the calls of all users. It is safe for concurrent use. Its methods hold the lock
// for less than a microsecond.
type Limiter struct {
	callsMax int
	windowMs int64
	seeds    [2]maphash.Seed

	mu      sync.Mutex
	nowMs   int64  // latest time seen
	term    uint32 // incremented by BeginTerm
	callers map[userID]*caller
	queue   queue // all values of callers, queued for idle checks
}

// New returns a limiter without any calls.
func New(config Config) (*Limiter, error) {
	config.CallsMax = cmp.Or(config.CallsMax, DefaultCallsMax)
	config.Window = cmp.Or(config.Window, DefaultWindow)
	if config.CallsMax < 0 || config.CallsMax > CallsMaxMax {
		return nil, fmt.Errorf("ratelimit: the number of calls is %d; use 1 to %d", config.CallsMax, CallsMaxMax)
	}
	if config.Window < 0 || config.Window > WindowMax || config.Window%time.Second != 0 {
		return nil, fmt.Errorf("ratelimit: the window is %v; use whole seconds up to %v", config.Window, WindowMax)
	}
	return &Limiter{
		callsMax: config.CallsMax,
		windowMs: config.Window.Milliseconds(),
		seeds:    [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		callers:  make(map[userID]*caller),
	}, nil
}

// Admit decides whether user may make a call at nowMs. It counts admitted calls, but not refused
// ones.
func (l *Limiter) Admit(user string, nowMs int64) Verdict {
	id := l.identify(user)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advanceLocked(nowMs)
	c := l.callerLocked(id)
	admitted := len(c.calls) < l.callsMax
	if admitted {
		c.add(openCall(l.nowMs), l.nowMs, l.callsMax)
	}
	// Find the call whose expiry will increase Remaining. This is normally the oldest call, but
	// Note can add calls beyond the limit, and those must expire first.
	expiring := c.calls[max(0, len(c.calls)-l.callsMax)]
	return Verdict{
		OK:         admitted,
		AtMs:       l.nowMs,
		Remaining:  max(0, l.callsMax-len(c.calls)),
		RetryAfter: time.Duration(l.windowMs-expiring.age(l.nowMs)) * time.Millisecond,
	}
}

// Note records a call that is in the log, even if the state machine refused the mutation. Every
// node calls it in log order. atMs is the time in the command, not log time. Log time can be later
// if the previous leader's clock was ahead. It would then not match the time at which Admit counted
// the call.
//
// If Admit has counted the call here, Note only confirms it. If another leader has admitted it,
// Note counts it, even above the limit.
func (l *Limiter) Note(user string, atMs int64) {
	id := l.identify(user)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advanceLocked(atMs)
	if l.nowMs-atMs >= l.windowMs {
		return // too old to count; if it was open, it has expired
	}
	c := l.callerLocked(id)
	c.remove(openCall(atMs))
	c.add(confirmedCall(atMs), l.nowMs, l.callsMax)
	// Drop the oldest call once it can no longer affect a verdict. At most callsMax calls are
	// unconfirmed, so at least callsMax confirmed calls follow it.
	if len(c.calls) > 2*l.callsMax {
		c.calls = slices.Delete(c.calls, 0, 1)
	}
}

// Return refunds a call that Admit counted at atMs. The caller must be certain that the call is not
// in the log and never will be. Do not return a call with an unknown outcome: BeginTerm refunds it
// if it is not in the log.
func (l *Limiter) Return(user string, atMs int64) {
	id := l.identify(user)
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.callers[id]; c != nil && l.nowMs-atMs < l.windowMs {
		c.expire(l.nowMs, l.windowMs, l.term)
		c.remove(openCall(atMs))
	}
}

// BeginTerm starts a term as leader. Call it before the first Admit, and after applying the log up
// to the first command of the term. Calls of earlier terms that are not confirmed by then are not
// in the log, so they no longer count.
func (l *Limiter) BeginTerm() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term++
	// Advance the time, so that a late Return from an earlier term cannot match a call admitted in
	// this term.
	l.nowMs++
}

// Users returns the number of users in memory: those with calls in the window and some idle ones.
func (l *Limiter) Users() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.callers)
}

// advanceLocked updates the time and removes some users that have been idle for a window.
func (l *Limiter) advanceLocked(nowMs int64) {
	l.nowMs = max(l.nowMs, nowMs)
	for range checksPerCall {
		if l.queue.first == nil || int64(uint32(l.nowMs)-l.queue.first.queued) < l.windowMs {
			return
		}
		c := l.queue.pop()
		if l.nowMs-c.touchedMs < l.windowMs {
			c.queued = uint32(l.nowMs)
			l.queue.push(c)
			continue
		}
		delete(l.callers, c.id)
	}
}

// identify returns the ID of a user.
func (l *Limiter) identify(user string) userID {
	return userID{maphash.String(l.seeds[0], user), maphash.String(l.seeds[1], user)}
}

// callerLocked returns the caller for id, creating it if needed and removing its expired calls.
func (l *Limiter) callerLocked(id userID) *caller {
	c := l.callers[id]
	if c != nil {
		c.expire(l.nowMs, l.windowMs, l.term)
		return c
	}
	c = &caller{id: id, touchedMs: l.nowMs, queued: uint32(l.nowMs), term: l.term}
	l.callers[id] = c
	l.queue.push(c)
	return c
}
