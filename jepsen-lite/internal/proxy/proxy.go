package proxy

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Conditions describe how a proxy disturbs connections. The zero value forwards everything at once.
type Conditions struct {
	// Delay is added to everything in both directions. Jitter is the maximum of an additional
	// random delay.
	Delay, Jitter time.Duration
	// BytesPerSecond limits the speed. 0 means no limit.
	BytesPerSecond int
	// Stall stops forwarding in a direction. The connections stay open.
	Stall Direction
	// StallAfter is how long a new connection works before it stalls.
	StallAfter time.Duration
	// ResetAfter resets each connection at a random time, up to twice this duration. 0 means never.
	ResetAfter time.Duration
	// Duplicates is the number of additional connections for each real one. A duplicate sends the
	// first bytes of the real one, then nothing, and stays open. This mimics a peer that reconnects
	// after the network lost its first connection.
	Duplicates int
}

// Direction is a direction of a connection, or both.
type Direction int

// The directions.
const (
	None    Direction = 0
	Forward Direction = 1 // from the side that dialed
	Back    Direction = 2
	Both    Direction = Forward | Back
)

// Stats count what a proxy has done.
type Stats struct {
	Connections int // accepted connections
	Bytes       int // forwarded bytes
	Delayed     int // delayed chunks
	Withheld    int // reads that were stalled
	Resets      int // connections that were reset
	Duplicates  int // additional connections
}

// Proxy forwards connections from one address to another. Close resets its connections.
type Proxy struct {
	listener  net.Listener
	target    string
	roundTrip time.Duration
	judge     func(net.Addr) Conditions
	withheld  func(net.Addr, Direction)

	life   context.Context
	cancel context.CancelFunc
	group  sync.WaitGroup

	mu          sync.Mutex
	stats       Stats
	connections map[*connection]bool
}

// Config has the parameters of Open.
type Config struct {
	Listen, Target string // host:port
	// RoundTrip is a steady delay beneath the conditions, half in each direction. Stats omit it.
	RoundTrip time.Duration
	// Judge returns the conditions for connections from an address. It is called for every chunk,
	// so conditions can change.
	Judge func(from net.Addr) Conditions
	// Withheld, if not nil, is called when a stall holds back data of a connection from this
	// address.
	Withheld func(from net.Addr, way Direction)
}

// Open starts a proxy.
func Open(config Config) (*Proxy, error) {
	listener, err := net.Listen("tcp", config.Listen)
	if err != nil {
		return nil, fmt.Errorf("proxy to %s: %w", config.Target, err)
	}
	p := &Proxy{
		listener: listener, target: config.Target, roundTrip: config.RoundTrip,
		judge: config.Judge, withheld: config.Withheld, connections: map[*connection]bool{},
	}
	p.life, p.cancel = context.WithCancel(context.Background())
	p.group.Go(p.accept)
	return p, nil
}

// Addr returns the address of the proxy.
func (p *Proxy) Addr() net.Addr { return p.listener.Addr() }

// Stats returns what the proxy has done.
func (p *Proxy) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stats
}

// Close resets all connections and waits for their goroutines.
func (p *Proxy) Close() error {
	p.cancel()
	err := p.listener.Close()
	p.ResetAll()
	p.group.Wait()
	return err
}

// ResetAll resets every open connection.
func (p *Proxy) ResetAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.connections {
		c.reset()
	}
}

func (p *Proxy) count(f func(*Stats)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.stats)
}

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return // closed
		}
		p.count(func(s *Stats) { s.Connections++ })
		p.group.Go(func() { p.serve(client) })
	}
}

func (p *Proxy) serve(client net.Conn) {
	c := &connection{proxy: p, client: client, opened: time.Now(), ended: make(chan struct{})}
	if !p.add(c) {
		c.reset()
		return
	}
	defer p.remove(c)
	defer c.reset()
	if !c.pause(p.roundTrip) { // the handshake of TCP
		return
	}
	dialer := net.Dialer{Timeout: 2 * time.Second}
	server, err := dialer.DialContext(p.life, "tcp", p.target)
	if err != nil {
		return
	}
	if !c.join(server) {
		return
	}
	conditions := c.conditions()
	if conditions.ResetAfter > 0 {
		after := time.Duration(rand.Int64N(2 * int64(conditions.ResetAfter)))
		timer := time.AfterFunc(after, func() {
			if c.reset() {
				p.count(func(s *Stats) { s.Resets++ })
			}
		})
		defer timer.Stop()
	}
	var both sync.WaitGroup
	both.Go(func() { c.pump(client, server, Forward) })
	both.Go(func() { c.pump(server, client, Back) })
	both.Wait()
}

func (p *Proxy) add(c *connection) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.life.Err() != nil {
		return false
	}
	p.connections[c] = true
	return true
}

func (p *Proxy) remove(c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.connections, c)
}

// connection is one forwarded connection with its duplicates.
type connection struct {
	proxy  *Proxy
	client net.Conn
	opened time.Time
	ended  chan struct{} // closed by the first reset

	mu         sync.Mutex
	server     net.Conn
	duplicates []net.Conn
	over       bool
}

func (c *connection) conditions() Conditions { return c.proxy.judge(c.client.RemoteAddr()) }

// join attaches the server side to c. It returns false if c was reset meanwhile.
func (c *connection) join(server net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		server.Close()
		return false
	}
	c.server = server
	return true
}

// reset ends the connection for both sides and reports whether it was open.
func (c *connection) reset() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return false
	}
	c.over = true
	close(c.ended)
	for _, side := range append(c.duplicates, c.client, c.server) {
		if tcp, ok := side.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // sends RST instead of FIN; if it fails, the connection ends with FIN
			_ = tcp.Close()
		}
	}
	return true
}

// waitOutStall returns true when the direction works, or false if the connection has ended.
// Meanwhile data waits in the sender's buffers, as with lost packets that are sent again.
func (c *connection) waitOutStall(way Direction) bool {
	for counted := false; c.stalled(way); {
		if !counted {
			c.proxy.count(func(s *Stats) { s.Withheld++ })
			if c.proxy.withheld != nil {
				c.proxy.withheld(c.client.RemoteAddr(), way)
			}
			counted = true
		}
		if !c.pause(20 * time.Millisecond) {
			return false
		}
	}
	return true
}

func (c *connection) stalled(way Direction) bool {
	now := c.conditions()
	return now.Stall&way != 0 && time.Since(c.opened) >= now.StallAfter
}

// pause waits. It returns false if the connection ends meanwhile.
func (c *connection) pause(d time.Duration) bool {
	if d <= 0 {
		return true
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-c.ended:
		return false
	}
}

// openDuplicates opens the additional connections and sends them the same first bytes.
func (c *connection) openDuplicates(opening []byte) {
	for range c.conditions().Duplicates {
		duplicate, err := net.DialTimeout("tcp", c.proxy.target, time.Second)
		if err != nil {
			return
		}
		if _, err := duplicate.Write(opening); err != nil || !c.addDuplicate(duplicate) {
			duplicate.Close()
			return
		}
		c.proxy.count(func(s *Stats) { s.Duplicates++ })
	}
}

func (c *connection) addDuplicate(duplicate net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return false
	}
	c.duplicates = append(c.duplicates, duplicate)
	return true
}

func jitter(most time.Duration) time.Duration {
	if most <= 0 {
		return 0
	}
	return time.Duration(rand.Int64N(int64(most)))
}
