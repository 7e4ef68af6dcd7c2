package client

import (
	"cmp"
	"context"
	"reflect"
	"sync"
	"sync/atomic"
	"time"
)

// loan is a caller's context for the time of its call. Frameworks such as Gin reuse a context
// afterwards, when goroutines of net/http and of the client can still hold it.
type loan struct {
	done    <-chan struct{}
	plugged bool // the program's transport or dialer reads it

	mu     sync.Mutex
	caller context.Context
}

func (c *Client) lend(caller context.Context) *loan {
	l := &loan{caller: caller, done: caller.Done(), plugged: c.config.hasTransport()}
	if l.plugged {
		c.lastLoan.Store(l)
	}
	return l
}

// end makes sure that the caller's context is not used again. It keeps the values that transports
// ask for: a dial can outlast its call, and nothing can recover a panic in its goroutine.
func (l *loan) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := context.Background()
	if l.plugged {
		kept = askedKeys.copyValues(l.caller)
	}
	l.caller = kept
}

func (l *loan) Done() <-chan struct{} { return l.done }

func (l *loan) Deadline() (time.Time, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.caller.Deadline()
}

func (l *loan) Value(key any) any {
	l.mu.Lock()
	defer l.mu.Unlock()
	value := l.caller.Value(key)
	if l.plugged && mayKeep(key, value) {
		askedKeys.add(key)
	}
	return value
}

func (l *loan) Err() error {
	select {
	case <-l.done:
		l.mu.Lock()
		defer l.mu.Unlock()
		return cmp.Or(l.caller.Err(), context.Canceled)
	default:
		return nil
	}
}

// mayKeep reports whether a value is the program's, and does not lead back to the caller's context.
func mayKeep(key, value any) bool {
	switch key.(type) {
	case nil, fixedToken, inFlight:
		return false
	}
	_, isContext := value.(context.Context)
	return value != nil && !isContext && reflect.ValueOf(key).Comparable()
}

// askedKeys belongs to the process, because clients share transports: one may never see a dial.
var askedKeys keySet

// keysAskedMax bounds the memory if a program has a new key for each call.
const keysAskedMax = 64

// keySet has the context keys that were asked for. A context cannot list its own.
type keySet struct {
	keys sync.Map
	size atomic.Int32
}

func (s *keySet) add(key any) {
	if s.size.Load() >= keysAskedMax {
		return
	}
	if _, known := s.keys.LoadOrStore(key, true); !known {
		s.size.Add(1)
	}
}

func (s *keySet) copyValues(from context.Context) context.Context {
	kept := context.Background()
	for key := range s.keys.Range {
		if value := from.Value(key); mayKeep(key, value) {
			kept = context.WithValue(kept, key, value)
		}
	}
	return kept
}

// borrowed is a context that ends with one context, and has the values of another one.
type borrowed struct {
	context.Context
	values context.Context
	shown  *atomic.Bool // unless nil, the values are hidden until it is true
}

func (b borrowed) Value(key any) any {
	if value := b.Context.Value(key); value != nil || b.shown != nil && !b.shown.Load() {
		return value
	}
	return b.values.Value(key)
}
