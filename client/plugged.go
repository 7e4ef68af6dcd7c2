package client

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"strings"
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

// hasPlugins reports whether functions of the program see the contexts of requests.
func (c *config) hasPlugins() bool {
	return c.tokenSource != nil || c.http != nil && c.http.Transport != nil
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
	value := b.values.Value(key)
	switch fmt.Sprintf("%T", value) { // package nettrace is internal
	case "*httptrace.ClientTrace", "*nettrace.Trace":
		return nil // a call's hooks must not run for other requests
	}
	return value
}

// withValuesOf adds the values of a call's context to ctx, for work that the call has caused. Only
// plugged functions need them, and some web frameworks reuse a context after its call.
func (c *Client) withValuesOf(ctx, call context.Context) context.Context {
	if !c.config.hasPlugins() {
		return ctx
	}
	return borrowed{ctx, context.WithoutCancel(call)}
}

// tokenOwner is the key of a context whose values only the token source may see. A coalesced batch
// has callers with one token, but a transport could tell them apart by other values.
type tokenOwner struct{}

// token returns the token for an attempt, or "" if there is none.
func (c *Client) token(ctx context.Context) (token string, err error) {
	token = c.config.token
	if c.config.tokenSource != nil {
		if owner, ok := ctx.Value(tokenOwner{}).(context.Context); ok {
			ctx = c.withValuesOf(ctx, owner)
		}
		given := &observed{Context: ctx}
		if token, err = c.config.tokenSource(given); err != nil {
			c.sameToken.Store(false)
			return "", fmt.Errorf("cannot get a token: %w", err)
		}
		c.sameToken.Store(!given.read.Load())
	}
	return strings.TrimSpace(token), nil // tokens from files end with a newline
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
