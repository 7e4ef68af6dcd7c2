package client

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"tally/counter"
)

// endpoint is the URL of a node.
type endpoint struct {
	url   string // scheme, host and path, without a slash at the end
	given bool   // configured by the caller, so it is never removed
	// lacking has the time until which calls do not use a *sharedForm, because the node has not known it.
	lacking sync.Map

	health // guarded by endpoints.mu
}

// health is what the last attempts have shown about an endpoint. It is zero if the endpoint works.
type health struct {
	avoidUntil  time.Time    // after failures; other endpoints are preferred until then
	failures    int          // since it last answered
	unreachable bool         // the last attempt got no answer from the node
	refusal     counter.Code // of the last attempt, if the node has refused it
}

// endpoints are the nodes that the client knows: first those that the caller configured, then those
// that it found.
type endpoints struct {
	secure bool // all configured URLs are https, so discovered http URLs are ignored
	// hidden means that the client has a token and every configured URL is https or loopback. The
	// token then never crosses the network in plain text.
	hidden bool
	direct bool        // see WithDirectLeader
	given  []*endpoint // the configured ones, with which list begins

	mu      sync.Mutex
	list    []*endpoint
	cluster counter.Cluster // the last status; some of its members may not be in the list yet
	leader  string          // URL of the leader, "" if unknown
	next    int             // index at which the search for an endpoint other than the leader starts
	changed chan struct{}   // closed and replaced when the list or the leader changes

	// See configured.go.
	gateway  bool          // calls stay with the configured endpoints
	checked  time.Time     // when the last check has ended
	checking chan struct{} // closed at the end of the check in progress; nil if there is none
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

func (e *endpoints) find(u string) *endpoint {
	if i := slices.IndexFunc(e.list, func(one *endpoint) bool { return one.url == u }); i >= 0 {
		return e.list[i]
	}
	return nil
}

// pick returns the endpoint to use next. It prefers the leader, which need not forward requests,
// and then any endpoint that has not failed recently. It does not prefer an unreachable leader,
// because the other nodes may still reach it and forward requests.
//
// If all have failed recently, pick returns the endpoint whose backoff ends first and sets avoided.
// An endpoint that failed for one call may still work for the next.
func (e *endpoints) pick() (_ *endpoint, avoided bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	if leader := e.find(e.leader); leader != nil && !leader.unreachable && !leader.avoidUntil.After(now) && slices.Contains(e.usableLocked(now), leader) {
		return leader, false
	}
	best := e.pickLocked(now)
	return best, best.avoidUntil.After(now)
}

// pickAny is pick without preferring the leader. Watches use it, to spare the leader: every node
// has all events.
func (e *endpoints) pickAny() *endpoint {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.pickLocked(time.Now())
}

// startingAt returns all endpoints, the usable ones first. It begins with first if that is usable,
// and otherwise with the result of pickAny.
func (e *endpoints) startingAt(first *endpoint) []*endpoint {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	usable := e.usableLocked(now)
	i := slices.Index(usable, first)
	if i < 0 {
		i = slices.Index(usable, e.pickLocked(now))
	}
	return slices.Concat(usable[i:], usable[:i], e.list[len(usable):])
}

func (e *endpoints) pickLocked(now time.Time) *endpoint {
	var best *endpoint
	usable := e.usableLocked(now)
	for i := range usable {
		one := usable[(e.next+i)%len(usable)]
		if best == nil || later(best.avoidUntil, one.avoidUntil, now) {
			best = one
		}
	}
	return best
}

// later reports whether a is after both b and now.
func later(a, b, now time.Time) bool { return a.After(now) && a.After(b) }

// answered records that the endpoint works.
func (e *endpoints) answered(one *endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	one.health = health{}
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

// leads records the leader that a node has reported.
func (e *endpoints) leads(leader *counter.Leader) {
	if leader == nil || leader.URL == "" {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.leader, _ = parseEndpoint(leader.URL, "")
}

// learn records the leader and removes endpoints that are no longer members, except configured
// ones. If the URL of a member is unknown, nothing is removed: an endpoint could belong to that
// member. A node that knows no leader may have an outdated list of members, so its answer also
// removes nothing.
func (e *endpoints) learn(cluster counter.Cluster) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.cluster = cluster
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
