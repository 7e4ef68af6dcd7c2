package peer

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// lookupTimeout bounds a lookup. It outlasts the dial that began it, so that a later dial can use
	// a slow answer. Resolvers often wait 5 seconds for a dead server before they ask the next one.
	lookupTimeout = 15 * time.Second
	// lookupPatience is how long a dial waits for a lookup if it could use known addresses.
	lookupPatience = 100 * time.Millisecond
	// lookupInterval is the minimum time between two lookups of a name.
	lookupInterval = 250 * time.Millisecond
	// namesMax bounds the table of names, because other nodes and admins choose them.
	namesMax = 1024
)

// Resolver is a Network that can look up host names. A port then remembers their addresses, and
// dials those while lookups fail. Other networks get the names.
type Resolver interface {
	// LookupHost returns the IP addresses of a host. It must return early if ctx is done.
	LookupHost(ctx context.Context, host string) ([]string, error)
}

// names has the last good addresses of the hosts that a port has dialed. An address that has passed
// to another node does no harm, because the handshake checks who answers.
type names struct {
	port     *Port
	resolver Resolver // nil if the network has none

	mu     sync.Mutex
	byHost map[string]*name
}

// name is what is known about one host.
type name struct {
	ips     []string      // in the order in which to try them
	heard   string        // from where the node with this name last connected
	err     error         // of the last lookup
	running chan struct{} // closed at the end of the current lookup; nil if there is none
	changed time.Time     // when a lookup last began or ended
}

// hostName returns the host of addr, or "" if it needs no lookup.
func (n *names) hostName(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	if _, err := netip.ParseAddr(host); err == nil || n.resolver == nil {
		return ""
	}
	return host
}

// addresses returns the addresses to try for addr, at least one, or an error.
func (n *names) addresses(ctx context.Context, addr string) ([]string, error) {
	host := n.hostName(addr)
	if host == "" {
		return []string{addr}, nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	e := n.refreshLocked(host)
	if known := len(e.ips) > 0 || e.heard != ""; e.running != nil && (!known || e.err == nil) {
		if known {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, e.changed.Add(lookupPatience))
			defer cancel()
		}
		running := e.running
		n.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
		}
		n.mu.Lock()
	}
	// A connection may have passed through NAT, so its source is only the last resort.
	if (e.err != nil || e.running != nil) && e.heard != "" && !slices.Contains(e.ips, e.heard) {
		e.ips = append(e.ips, e.heard)
	}
	if len(e.ips) == 0 {
		return nil, e.failure(host)
	}
	_, port, _ := net.SplitHostPort(addr)
	addresses := make([]string, len(e.ips))
	for i, ip := range e.ips {
		addresses[i] = net.JoinHostPort(ip, port)
	}
	return addresses, nil
}

func (e *name) failure(host string) error {
	if e.err != nil {
		return e.err
	}
	return &net.DNSError{Name: host, Err: "no answer yet"}
}

// refreshLocked returns the entry of a host, and begins a lookup if one is due.
func (n *names) refreshLocked(host string) *name {
	e := n.byHost[host]
	if e == nil {
		n.makeRoomLocked()
		e = &name{}
		n.byHost[host] = e
	}
	if e.running == nil && time.Since(e.changed) >= lookupInterval {
		if n.port.spawn(func() { n.lookUp(host, e) }) {
			e.running, e.changed = make(chan struct{}), time.Now()
		}
	}
	return e
}

// makeRoomLocked forgets the name that has been unused longest, if the table is full.
func (n *names) makeRoomLocked() {
	if len(n.byHost) >= namesMax {
		hosts := slices.Collect(maps.Keys(n.byHost))
		delete(n.byHost, slices.MinFunc(hosts, func(a, b string) int { return n.byHost[a].changed.Compare(n.byHost[b].changed) }))
	}
}

// lookUp updates e. Even "no such host" keeps the old addresses: a DNS server that has lost its own
// source of names gives this answer, too.
func (n *names) lookUp(host string, e *name) {
	ctx, cancel := context.WithTimeout(n.port.ctx, lookupTimeout)
	defer cancel()
	found, err := n.resolver.LookupHost(ctx, host)

	n.mu.Lock()
	lost := err != nil && e.err == nil && len(e.ips) > 0 && n.port.ctx.Err() == nil
	if err == nil {
		// Keep the order, in which addresses that have failed are last.
		slices.SortStableFunc(found, func(a, b string) int { return slices.Index(e.ips, a) - slices.Index(e.ips, b) })
		e.ips = found
	}
	close(e.running)
	e.err, e.running, e.changed = err, nil, time.Now()
	n.mu.Unlock()
	if lost {
		n.port.logger.Warn("the host name of a peer no longer resolves; using its last known address; check DNS", "name", host, "error", err)
	}
}

// failed makes later dials of addr try the other addresses before tried.
func (n *names) failed(addr, tried string) {
	ip, _, _ := net.SplitHostPort(tried)
	n.mu.Lock()
	defer n.mu.Unlock()
	if e := n.byHost[n.hostName(addr)]; e != nil {
		if i := slices.Index(e.ips, ip); i >= 0 {
			e.ips = append(slices.Delete(e.ips, i, i+1), ip)
		}
	}
}

// heard records that the node which advertises addr has connected. So a node that restarts while
// DNS is down finds the others. A connection from loopback is that of a proxy, or needs no DNS.
func (n *names) heard(addr string, from net.Addr) {
	source, err := netip.ParseAddrPort(from.String())
	if err != nil || source.Addr().IsLoopback() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if e := n.byHost[n.hostName(addr)]; e != nil {
		e.heard = source.Addr().String()
	}
}

// LookupError returns why the host of addr does not resolve, or nil if no problem is known. It does
// not wait, but begins a lookup for later calls.
func (p *Port) LookupError(addr string) error {
	host := p.names.hostName(addr)
	if host == "" {
		return nil
	}
	p.names.mu.Lock()
	defer p.names.mu.Unlock()
	e := p.names.refreshLocked(host)
	if e.err != nil || e.running != nil && time.Since(e.changed) >= p.deadlines.Dial() {
		return e.failure(host)
	}
	return nil
}
