package client_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"time"

	"tally/client"
	"tally/counter"
	"tally/server/servertest"
)

// A rateLimit allows each caller a number of calls in a window.
type rateLimit struct {
	name    string // choose a new one when you change another field, because counted calls keep their deadlines
	calls   int64
	window  time.Duration
	sliding bool // prevents bursts at the end of a window, but uses memory for each call
}

// group hashes the caller's name, so that nobody can escape the limit with a name that causes an error.
func (l rateLimit) group(caller string) string {
	return fmt.Sprintf("%s:%x", l.name, sha256.Sum256([]byte(caller)))
}

// count returns the operations that count one call.
func (l rateLimit) count(c *client.Client, caller string) []counter.Operation {
	group, one := l.group(caller), map[string]int64{"calls": 1}
	if !l.sliding {
		return []counter.Operation{client.OpIncrease(group, one, client.Max(l.calls), client.TTLIfNone(l.window))}
	}
	id := c.NewIdempotencyKey() // a UUIDv7, so that the oldest hold is listed first
	return []counter.Operation{
		client.OpIncrease(group, one, client.Max(l.calls), client.Hold(id), client.TTL(l.window)),
		client.OpIncrease(group, map[string]int64{"calls": 0}, client.TTL(l.window)), // expires with its newest hold
	}
}

// retryAfter returns the time until the limit has room again. A fixed window has room when its counter
// expires, and a sliding window as soon as its oldest hold does.
func (l rateLimit) retryAfter(ctx context.Context, c *client.Client, caller string, refusal *counter.Error) time.Duration {
	expiresMs := refusal.ExpiresMs
	if l.sliding {
		for oldest, err := range c.Holds(ctx, l.group(caller)) {
			if err == nil {
				expiresMs = oldest.ExpiresMs
			}
			break
		}
	}
	return max(time.Until(time.UnixMilli(expiresMs)), time.Second)
}

// A rateLimiter is HTTP middleware that limits callers by their IP address.
type rateLimiter struct {
	tally    *client.Client
	limits   []rateLimit // the longest first, because Retry-After is that of the first limit that refuses
	failOpen bool        // allow calls that cannot be checked
	log      *slog.Logger
	next     http.Handler
}

func (l *rateLimiter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Behind a proxy, pass the address that the proxy reports instead of RemoteAddr.
	wait, err := l.check(r.Context(), callerOf(r.RemoteAddr))
	if err != nil { // for example, an outage, a full cluster or an expired token
		l.log.Error("cannot check the rate limit", "error", err)
	}
	switch {
	case err != nil && !l.failOpen:
		w.Header().Set("Retry-After", "5")
		w.WriteHeader(http.StatusServiceUnavailable)
	case wait > 0:
		w.Header().Set("Retry-After", strconv.Itoa(int((wait+time.Second-1)/time.Second)))
		w.WriteHeader(http.StatusTooManyRequests)
	default:
		l.next.ServeHTTP(w, r)
	}
}

// check returns how long the caller must wait, or 0 if the call is allowed. It sends one batch, so a
// call that one limit refuses counts towards none of them.
func (l *rateLimiter) check(ctx context.Context, caller string) (time.Duration, error) {
	// A caller who hangs up must not cause an error, which would let its call pass uncounted.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	var operations []counter.Operation
	var limitOf []rateLimit // for each operation
	for _, limit := range l.limits {
		for _, operation := range limit.count(l.tally, caller) {
			operations = append(operations, operation)
			limitOf = append(limitOf, limit)
		}
	}
	_, err := l.tally.Batch(ctx, operations)
	if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Code == counter.OutOfBounds {
		return limitOf[*refusal.Operation].retryAfter(ctx, l.tally, caller, refusal), nil
	}
	return 0, err
}

// callerOf names an IPv6 caller by its /64 network, because one caller can use all addresses in it.
// The address may have a port.
func callerOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return address // on a Unix socket, all callers share one name
	}
	ip = ip.Unmap()
	if ip.Is6() {
		return netip.PrefixFrom(ip, 64).Masked().String()
	}
	return ip.String()
}

// Limit each caller to 100 calls per day, and to 2 calls in any hour.
// docs/using/recipes.md explains the recipes.
func Example_rateLimit() {
	node, _ := servertest.Open()
	defer func() { _ = node.Close() }()
	limiter := &rateLimiter{
		tally: node.Client(),
		limits: []rateLimit{
			{name: "day", calls: 100, window: 24 * time.Hour},
			{name: "hour", calls: 2, window: time.Hour, sliding: true},
		},
		failOpen: true,
		log:      slog.Default(),
		next:     http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }),
	}

	for _, address := range []string{"[2001:db8::1]:80", "[2001:db8::2]:80", "2001:db8::3", "192.0.2.1"} {
		request, response := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		request.RemoteAddr = address
		limiter.ServeHTTP(response, request)
		fmt.Println(callerOf(address), response.Code)
	}
	// Output:
	// 2001:db8::/64 200
	// 2001:db8::/64 200
	// 2001:db8::/64 429
	// 192.0.2.1 200
}
