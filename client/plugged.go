package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A program plugs functions into a client: a token source and a transport. Both can take the
// caller's credentials from the context, so they must see each call with its own context.

// isPlain reports whether a transport sends a request in the same way whatever its context has. A
// dialer cannot tell callers apart, as long as they reuse each other's connections.
func isPlain(transport http.RoundTripper) bool {
	standard, ok := transport.(*http.Transport)
	if !ok || standard.DisableKeepAlives {
		return false
	}
	return standard.Proxy == nil || reflect.ValueOf(standard.Proxy).Pointer() == reflect.ValueOf(http.ProxyFromEnvironment).Pointer()
}

// loan is a caller's context for the time of its call. Frameworks such as Gin reuse a context
// afterwards, when goroutines of net/http and of the client can still hold it.
type loan struct {
	done <-chan struct{}

	mu     sync.Mutex
	caller context.Context
}

func lend(caller context.Context) *loan { return &loan{caller: caller, done: caller.Done()} }

// end makes sure that the caller's context is not used again.
func (l *loan) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.caller = context.Background()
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
	return l.caller.Value(key)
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

// borrowed is a context that ends with one context, and has the values of another one.
type borrowed struct {
	context.Context
	values context.Context
}

func (b borrowed) Value(key any) any {
	if value := b.Context.Value(key); value != nil {
		return value
	}
	return b.values.Value(key)
}

// fixedToken is the context key of a token that replaces the client's token source, for work that
// outlasts the call which got the token.
type fixedToken struct{ of *Client }

// token returns the token for an attempt, or "" if there is none.
func (c *Client) token(ctx context.Context) (string, error) {
	if c.config.tokenSource == nil {
		return strings.TrimSpace(c.config.token), nil // tokens from files end with a newline
	}
	if token, ok := ctx.Value(fixedToken{c}).(string); ok {
		return token, nil
	}
	given := &observed{Context: ctx}
	token, err := c.config.tokenSource(given)
	c.sameToken.Store(err == nil && !given.read.Load())
	if err != nil {
		return "", fmt.Errorf("cannot get a token: %w", err)
	}
	token = strings.TrimSpace(token)
	c.lastToken.Store(&token)
	return token, nil
}

// observed is a context that records whether one of its values was asked for.
type observed struct {
	context.Context
	read atomic.Bool
}

func (o *observed) Value(key any) any {
	o.read.Store(true)
	return o.Context.Value(key)
}

// tokenBy is token with a deadline.
func (c *Client) tokenBy(ctx context.Context, deadline time.Time) (string, error) {
	if c.config.tokenSource == nil {
		return c.token(ctx)
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return c.token(ctx)
}
