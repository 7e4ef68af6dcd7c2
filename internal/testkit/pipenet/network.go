// Package pipenet is a network in memory for tests. It has named hosts that listen and dial.
// Tests can delay bytes, cut one direction or both, reset connections, and crash hosts.
//
// A connection behaves like TCP. Bytes are never lost, repeated or reordered. A write blocks
// only when the buffer is full. While a link is cut, bytes and dials wait until it is healed,
// and neither side notices that the other has closed the connection. Deadlines work.
//
// In testing/synctest, all delays and deadlines are in virtual time.
package pipenet

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"tally/internal/replication/peer"
)

// Network connects hosts. With testing/synctest, call New inside the bubble.
type Network struct {
	mu        sync.Mutex
	links     map[direction]*link
	listeners map[string]*listener // by address
	conns     map[*conn]struct{}   // both ends of each connection
	pairs     int                  // number of connections so far
	lastPort  int                  // the last ephemeral port assigned
	changed   chan struct{}        // closed and replaced when links or listeners change
}

// direction is from one host to another.
type direction struct{ from, to string }

// link is the state of one direction.
type link struct {
	delay   time.Duration
	spread  time.Duration
	cut     bool
	blocked bool
	lag     func(bytes int) Lag // may be nil
	traffic Traffic
}

// Traffic counts what was sent in one direction, so that a test can check that its fault had an
// effect.
type Traffic struct {
	Written   int64 // bytes the sender wrote
	Delivered int64 // bytes the receiver read
	Stalled   int64 // bytes written while the direction was cut
	Refused   int64 // dials that failed at once
	Waited    int64 // dials that waited for a cut link
	Resets    int64 // connections that were reset, counted in the direction they were dialed
}

// New returns a network without delays.
func New() *Network {
	return &Network{
		links:     make(map[direction]*link),
		listeners: make(map[string]*listener),
		conns:     make(map[*conn]struct{}),
		lastPort:  50000,
		changed:   make(chan struct{}),
	}
}

// Host is one host of a network.
type Host struct {
	network *Network
	name    string
}

var _ peer.Network = (*Host)(nil)

// Host returns the host with this name.
func (n *Network) Host(name string) *Host { return &Host{network: n, name: name} }

// Cut stops all bytes from one host to another until Heal, including those that were already
// sent. It does not affect the other direction.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).cut = true
	n.announceLocked()
}

// Heal ends a cut of one direction.
func (n *Network) Heal(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).cut = false
	n.announceLocked()
}

// Partition cuts both directions between every host of one side and every host of the other.
func (n *Network) Partition(side, other []string) {
	for _, a := range side {
		for _, b := range other {
			n.Cut(a, b)
			n.Cut(b, a)
		}
	}
}

// HealAll ends all cuts, but not the delays.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		l.cut = false
	}
	n.announceLocked()
}

// Delay sets how long bytes take from one host to another.
func (n *Network) Delay(from, to string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).delay = d
}

// Spread adds a delay of up to d that differs between connections, so that messages on one
// connection overtake those on another.
func (n *Network) Spread(from, to string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).spread = d
}

// Lag delays one write, and with it all later bytes of its connection.
type Lag struct {
	Delay time.Duration
	// HangUp ends the stream that the sender reads, as a proxy may do. Its bytes still arrive.
	HangUp bool
}

// Lag calls choose for each write from one host to another; nil ends that. The network is locked
// during the call.
func (n *Network) Lag(from, to string, choose func(bytes int) Lag) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).lag = choose
}

// Block sets whether dials from one host to another wait, as behind a firewall. Unlike Cut, it
// affects neither open connections nor dials in the other direction.
func (n *Network) Block(from, to string, blocked bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).blocked = blocked
	n.announceLocked()
}

// Reset breaks the connections between two hosts. Both ends see a reset, even if the link is cut.
func (n *Network) Reset(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.out == (direction{a, b}) || c.out == (direction{b, a}) {
			n.resetLocked(c)
		}
	}
	n.announceLocked()
}

// Traffic returns the counts of one direction.
func (n *Network) Traffic(from, to string) Traffic {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.linkLocked(from, to).traffic
}

// Crash closes all listeners and connections of the host, as when its process is killed. The
// other ends see a reset, or nothing if the link is cut. The host can listen again.
func (h *Host) Crash() {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.listeners {
		if l.host == h.name {
			l.closeLocked()
		}
	}
	for c := range n.conns {
		switch {
		case c.out.from != h.name:
		case c.there.cut:
			c.vanishLocked()
		default:
			n.resetLocked(c)
		}
	}
	n.announceLocked()
}

// Listen listens on host:port. Port 0 means a free port.
func (h *Host) Listen(address string) (net.Listener, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if host, ok := strings.CutSuffix(address, ":0"); ok {
		address = n.addressLocked(host)
	}
	if n.listeners[address] != nil {
		return nil, &net.OpError{Op: "listen", Net: "pipe", Addr: addr(address), Err: syscall.EADDRINUSE}
	}
	l := &listener{network: n, host: h.name, address: addr(address), changed: make(chan struct{})}
	n.listeners[address] = l
	n.announceLocked()
	return l, nil
}

// Dial connects to an address. It takes a round trip, and waits while either direction is cut.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := h.dial(ctx, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "pipe", Addr: addr(address), Err: err}
	}
	return conn, nil
}

func (h *Host) dial(ctx context.Context, address string) (net.Conn, error) {
	n := h.network
	counted := false
	for {
		n.mu.Lock()
		there, back := n.linkLocked(h.name, n.hostOfLocked(address)), n.linkLocked(n.hostOfLocked(address), h.name)
		changed, trip, cut := n.changed, there.delay+back.delay, there.cut || back.cut || there.blocked
		if cut && !counted {
			there.traffic.Waited++
			counted = true
		}
		n.mu.Unlock()
		if cut {
			if err := wait(ctx, changed, 0); err != nil {
				return nil, err
			}
			continue
		}
		if trip > 0 {
			if err := wait(ctx, nil, trip); err != nil {
				return nil, err
			}
		}
		return n.connect(ctx, h.name, address)
	}
}

// wait returns when changed is closed, after d unless d is 0, or when ctx ends.
func wait(ctx context.Context, changed <-chan struct{}, d time.Duration) error {
	var after <-chan time.Time
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		after = timer.C
	}
	select {
	case <-changed:
	case <-after:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

func (n *Network) connect(ctx context.Context, from, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	l := n.listeners[address]
	if l == nil {
		n.linkLocked(from, n.hostOfLocked(address)).traffic.Refused++
		return nil, syscall.ECONNREFUSED
	}
	near, far := n.pairLocked(direction{from, l.host}, addr(n.addressLocked(from)), l.address)
	l.backlog = append(l.backlog, far)
	l.announceLocked()
	return near, nil
}

// hostOfLocked returns the host that listens on an address, or else the host in the address.
func (n *Network) hostOfLocked(address string) string {
	if l := n.listeners[address]; l != nil {
		return l.host
	}
	host, _, _ := strings.Cut(address, ":")
	return host
}

func (n *Network) addressLocked(host string) string {
	n.lastPort++
	return host + ":" + strconv.Itoa(n.lastPort)
}

func (n *Network) linkLocked(from, to string) *link {
	key := direction{from, to}
	l := n.links[key]
	if l == nil {
		l = &link{}
		n.links[key] = l
	}
	return l
}

// announceLocked wakes all goroutines that wait for a link.
func (n *Network) announceLocked() {
	close(n.changed)
	n.changed = make(chan struct{})
	for c := range n.conns {
		c.announceLocked()
	}
}

// String shows cuts and delays, for the message of a failed test.
func (n *Network) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var b strings.Builder
	for d, l := range n.links {
		if l.cut || l.delay > 0 {
			fmt.Fprintf(&b, "%s->%s cut=%v delay=%v; ", d.from, d.to, l.cut, l.delay)
		}
	}
	return b.String()
}

// listener is an address that a host listens on.
type listener struct {
	network *Network
	host    string
	address addr

	// Guarded by network.mu.
	backlog []*conn
	closed  bool
	changed chan struct{}
}

// Accept returns the next connection.
func (l *listener) Accept() (net.Conn, error) {
	for {
		l.network.mu.Lock()
		if l.closed {
			l.network.mu.Unlock()
			return nil, &net.OpError{Op: "accept", Net: "pipe", Addr: l.address, Err: net.ErrClosed}
		}
		if len(l.backlog) > 0 {
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			l.network.mu.Unlock()
			return c, nil
		}
		changed := l.changed
		l.network.mu.Unlock()
		<-changed
	}
}

// Close frees the address and resets the connections that were not accepted. Calling it again,
// or after a crash of the host, does nothing.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if !l.closed {
		l.closeLocked()
	}
	return nil
}

func (l *listener) closeLocked() {
	l.closed = true
	delete(l.network.listeners, string(l.address))
	for _, c := range l.backlog {
		l.network.resetLocked(c)
	}
	l.backlog = nil
	l.announceLocked()
}

func (l *listener) announceLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Addr is the address listened on.
func (l *listener) Addr() net.Addr { return l.address }

// addr is host:port.
type addr string

func (addr) Network() string  { return "pipe" }
func (a addr) String() string { return string(a) }
