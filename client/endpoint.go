package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tally/counter"
)

// endpoint is the URL of a node.
type endpoint struct {
	url   string // scheme, host and path, without a slash at the end
	given bool   // configured by the caller, so it is never removed

	// Guarded by endpoints.mu:
	health
	pool pool
}

// health is what the last attempts have shown about an endpoint.
type health struct {
	avoidUntil  time.Time    // after failures; other endpoints are preferred until then
	failures    int          // since it last answered
	unreachable bool         // the last attempt got no answer from the node
	refusal     counter.Code // of the last attempt, if the node has refused it
	answeredAt  time.Time
	silentSince time.Time // when the first request was sent that was cancelled since then
}

// endpoints are the nodes that the client knows: first those that the caller configured, then those
// that it found.
type endpoints struct {
	secure bool // all configured URLs are https, so discovered http URLs are ignored
	// hidden means that the client has a token and every configured URL is https or loopback. The
	// token then never crosses the network in plain text.
	hidden bool
	direct bool // see WithDirectLeader
	// home is the ID of the one cluster that the client uses, even if its endpoints lead to several.
	// It is the first cluster that answers, until another one has replaced it.
	home  atomic.Pointer[string]
	dials atomic.Int64 // and TLS handshakes, in progress

	mu sync.Mutex
	view
	cluster counter.Cluster // the last status; some of its members may not be in the list yet
	changed chan struct{}   // closed and replaced when the view changes
	checked time.Time       // when the configured endpoints were last checked
	awaited time.Time       // since when calls wait for the next check
	stayed  time.Time       // when the last rival was dismissed
}

// newEndpoints parses the configured endpoints. scheme is the default URL scheme. hasToken says
// whether the client has a token.
func newEndpoints(list []string, scheme string, hasToken bool) (*endpoints, error) {
	e := &endpoints{secure: true, hidden: hasToken, next: rand.IntN(len(list)), changed: make(chan struct{})}
	for _, text := range list {
		u, err := parseEndpoint(text, scheme)
		if err != nil {
			return nil, err
		}
		if e.find(u) == nil {
			e.list = append(e.list, &endpoint{url: u, given: true})
		}
		e.secure = e.secure && isHTTPS(u)
		e.hidden = e.hidden && (isHTTPS(u) || isLoopback(u))
	}
	e.given = slices.Clone(e.list)
	return e, nil
}

func isHTTPS(u string) bool { return strings.HasPrefix(u, "https:") }

// isLoopback reports whether the URL leads to this machine.
func isLoopback(u string) bool {
	parsed, err := url.Parse(u)
	if err != nil {
		return false
	}
	host := parsed.Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// parseEndpoint returns the normalized URL of host:port or a URL.
func parseEndpoint(text, scheme string) (string, error) {
	full := text
	if !strings.Contains(text, "://") {
		full = scheme + text
	}
	u, err := url.Parse(full)
	switch {
	// Without a scheme, the port is required: the default would be 80 or 443, which nodes do
	// not use.
	case err != nil, u.Hostname() == "", u.Scheme != "http" && u.Scheme != "https", u.Port() == "" && full != text:
		return "", fmt.Errorf("client: endpoint %q: want host:port, http://host:port or https://host:port", text)
	case u.User != nil, u.RawQuery != "", u.Fragment != "":
		return "", fmt.Errorf("client: endpoint %q: leave out user, query and fragment; tokens go into WithToken", text)
	}
	origin := url.URL{Scheme: u.Scheme, Host: u.Host} // escapes the zone of an IPv6 address
	return origin.String() + strings.TrimRight(u.EscapedPath(), "/"), nil
}

func (v *view) find(u string) *endpoint {
	if i := slices.IndexFunc(v.list, func(one *endpoint) bool { return one.url == u }); i >= 0 {
		return v.list[i]
	}
	return nil
}

// pick returns the endpoint for a call, and whether it has failed recently. An endpoint that failed
// for one call may still work for the next.
func (e *endpoints) pick() (_ *endpoint, avoided bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	to := choose(e.view, now).call
	return to, to.avoidUntil.After(now)
}

// startingAt returns all endpoints, the usable ones first. It begins with first if that is usable,
// and otherwise with the best one for a watch.
func (e *endpoints) startingAt(first *endpoint) []*endpoint {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := choose(e.view, time.Now())
	i := slices.Index(c.usable, first)
	if i < 0 {
		i = slices.Index(c.usable, c.watch)
	}
	return slices.Concat(c.usable[i:], c.usable[:i], e.list[len(c.usable):])
}

// note records the result of an attempt: whether the endpoint works, and which node is the leader.
func (c *Client) note(ctx context.Context, to *endpoint, f *failure) {
	switch {
	case f == nil:
		c.endpoints.answered(to)
		c.prober.refresh(refreshInterval)
	case f.refusal != nil && (f.refusal.Code == counter.RateLimited || !isTemporary(f.refusal.Code)):
		c.endpoints.answered(to)
	case !f.local && !c.endpoints.excuses(to, f, f.refusal == nil && ctx.Err() == context.Canceled):
		c.endpoints.failed(to, f)
		c.prober.refresh(refreshAfterFailure)
	}
}

// answered records that the endpoint works.
func (e *endpoints) answered(one *endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	one.health = health{answeredAt: time.Now()}
}

// silenceMax is how long a node may serve nothing before it no longer counts as merely busy.
const silenceMax = time.Second

// excuses reports whether a failure is no reason to leave the endpoint. Leaving a busy node only
// adds work, because the others forward to the same leader.
func (e *endpoints) excuses(one *endpoint, f *failure, cancelled bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case cancelled && f.waited == 0: // a watch has ended
		return true
	case cancelled:
		if one.silentSince.IsZero() {
			one.silentSince = time.Now().Add(-min(f.waited, time.Since(one.answeredAt)))
		}
		return time.Since(one.silentSince) < silenceMax
	case errors.Is(f.err, counter.Overloaded):
		return f.waited > 0 && one.url == e.leader && time.Since(one.answeredAt) < silenceMax
	}
	return f.isLate() && time.Since(one.answeredAt) < f.waited/2
}

// haveChoice reports whether several endpoints work.
func (e *endpoints) haveChoice() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	working, now := 0, time.Now()
	for _, one := range e.list {
		if one.works(now) {
			working++
		}
	}
	return working > 1
}

// lackLeader reports whether a node has just said that it has no leader.
func (e *endpoints) lackLeader() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.leader == "" && slices.ContainsFunc(e.list, func(one *endpoint) bool {
		return one.refusal == counter.NoLeader && time.Since(one.avoidUntil) < DefaultAttemptTimeout
	})
}

// Waits after failures. They double each time and are partly random, so that many clients do not
// retry at once.
const (
	backoffMin = 50 * time.Millisecond
	backoffMax = 2 * time.Second
)

// removedPause is how long the endpoint of a removed node is avoided. Another node can take its address,
// and behind a proxy, other nodes have it already.
const removedPause = 30 * time.Second

// failed makes the next attempts avoid the endpoint for a while, or as long as its Retry-After
// says.
func (e *endpoints) failed(one *endpoint, f *failure) {
	e.mu.Lock()
	defer e.mu.Unlock()
	wait := backoff(one.failures, backoffMin, backoffMax)
	if f.refusal != nil {
		wait = max(wait, f.refusal.RetryAfter)
	}
	if f.refusal != nil && f.refusal.Removed {
		wait = removedPause
	}
	one.failures++
	if e.gateway && one.given && f.refusal == nil && !one.unreachable {
		e.checked = time.Time{} // one broken connection is no outage, so calls wait for a check
	}
	one.unreachable, one.refusal = true, ""
	if f.refusal != nil {
		one.unreachable, one.refusal = false, f.refusal.Code
	}
	one.avoidUntil = time.Now().Add(wait)
	if i := slices.Index(e.list, one); i >= 0 {
		e.next = (i + 1) % len(e.list)
	}
	if e.leader == one.url {
		e.leader = ""
	}
	if f.refusal != nil && f.refusal.Leader != nil && f.refusal.Leader.URL != "" {
		e.leader, _ = parseEndpoint(f.refusal.Leader.URL, "")
	}
}

// backoff returns how long to wait after the given number of earlier failures. The wait is random
// between limit/2 and limit, where limit starts at shortest and doubles with each failure, up to
// longest.
func backoff(failures int, shortest, longest time.Duration) time.Duration {
	return backoffWith(rand.Float64(), failures, shortest, longest)
}

// backoffWith is backoff with a given random number from 0 to 1.
func backoffWith(jitter float64, failures int, shortest, longest time.Duration) time.Duration {
	limit := longest
	if failures < 16 {
		limit = min(longest, shortest<<failures)
	}
	return limit/2 + time.Duration(jitter*float64(limit/2))
}

// learn records the leader and removes endpoints that are no longer members, except configured
// ones. If the URL of a member is unknown, nothing is removed: an endpoint could belong to that
// member. A node that knows no leader may have an outdated list of members, so its answer also
// removes nothing. The answer of a configured endpoint replaces a check.
func (e *endpoints) learn(cluster counter.Cluster, configured bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.cluster = cluster
	if configured {
		e.checked = time.Now()
	}
	members := make(map[string]bool)
	for _, m := range cluster.Members {
		u, _ := parseEndpoint(m.URL, "")
		members[u] = true
	}
	e.gateway = !e.direct && e.isGateway(members)
	if cluster.Leader != nil && !members[""] {
		e.list = slices.DeleteFunc(e.list, func(one *endpoint) bool { return !one.given && !members[one.url] })
	}
	e.leader = ""
	if cluster.Leader != nil {
		e.leader, _ = parseEndpoint(cluster.Leader.URL, "")
	}
	e.notifyLocked()
}

// mayUse reports whether the client may use the discovered URL u, which must be as secure as the
// configured URLs. If they are all https, u must be too. If they keep the token off the network, as
// a locally forwarded port does, u must be https or loopback.
func (e *endpoints) mayUse(u string) bool {
	return isHTTPS(u) || !e.secure && (!e.hidden || isLoopback(u))
}

// toProbe returns the endpoints that addMembers asks, and the ID of their cluster. These are the
// members that are not in the list and may be used (see mayUse), and the leader if it is unreachable.
func (e *endpoints) toProbe() (found []*endpoint, clusterID string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, m := range e.cluster.Members {
		u, err := parseEndpoint(m.URL, "")
		if err == nil && e.find(u) == nil && e.mayUse(u) {
			found = append(found, &endpoint{url: u})
		}
	}
	if leader := e.find(e.leader); leader != nil && leader.unreachable {
		found = append(found, leader)
	}
	return found, e.cluster.ClusterID
}

func (e *endpoints) add(one *endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	one.health = health{}
	if e.find(one.url) == nil {
		e.list = append(e.list, one)
		e.notifyLocked()
	}
}

// notifyLocked wakes the calls that wait for a change.
func (e *endpoints) notifyLocked() {
	close(e.changed)
	e.changed = make(chan struct{})
}

// change returns a channel that is closed when the list or the leader changes. Calls that wait for
// their next attempt may find a better endpoint then.
func (e *endpoints) change() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.changed
}

func (e *endpoints) count() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.list)
}
