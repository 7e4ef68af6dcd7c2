package admission

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// handshakeWaitMax is how long a TLS handshake waits for its turn. Then the connection is closed.
	handshakeWaitMax = 10 * time.Second
	// handshakeTimeout is how long a handshake may take after it has waited.
	handshakeTimeout = 5 * time.Second
	// acceptsPerTurn is high, because a gift cannot overtake a crowd in the kernel's backlog.
	acceptsPerTurn = 512
	// acceptsPerYield keeps the goroutines of new connections from piling up in front of Raft's. Each
	// allocates buffers before its first turn, which is slow during a garbage collection.
	acceptsPerYield = 16
)

var errHandshakeRefused = errors.New("the node has more TLS handshakes than it can answer in time")

// An entrance has the queues for what precedes a request.
type entrance struct{ handshake, read *queue }

func (c *Controller) addEntrance(suffix string) entrance {
	e := entrance{
		handshake: c.addQueue("handshake"+suffix, handshakesShare),
		read:      c.addQueue("read"+suffix, readsShare),
	}
	e.handshake.alwaysNewest = true
	return e
}

// Listener returns a listener whose connections take a turn whenever they have received something.
// encrypted says that the caller puts TLS on top of it.
//
// A connection whose first bytes are one of the probes has its own queue for them. A proxy's health
// checks come from the same address as its crowd, and if they time out, it takes all nodes for dead.
func (c *Controller) Listener(l net.Listener, encrypted bool, probes ...[]byte) net.Listener {
	return &listener{Listener: l, controller: c, encrypted: encrypted, probes: probes}
}

type listener struct {
	net.Listener
	controller *Controller
	encrypted  bool
	probes     [][]byte
	accepted   atomic.Int64
}

func (l *listener) Accept() (net.Conn, error) {
	c := l.controller
	for {
		accepted, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		switch count := l.accepted.Add(1); {
		case count%acceptsPerTurn == 0:
			c.enter(context.Background(), c.accept, 1)
		case count%acceptsPerYield == 0:
			runtime.Gosched()
		}
		isKnown, wasKnown := c.addresses.find(addressOf(accepted))
		paced := &conn{Conn: accepted, controller: c, encrypted: l.encrypted, probes: l.probes, waiter: newWaiter()}
		paced.known.Store(isKnown)
		if paced.findMemory(wasKnown) {
			return paced, nil
		}
		c.metrics.refusedForMemory.Inc()
		_ = accepted.Close()
	}
}

type conn struct {
	net.Conn
	controller *Controller
	encrypted  bool
	probes     [][]byte
	heard      atomic.Bool // it has received something
	closed     atomic.Bool
	known      atomic.Bool           // see SetKnown
	slots      atomic.Pointer[slots] // nil unless it was accepted with full memory
	waited     atomic.Int64          // in nanoseconds; see TakeReadWait

	// When idle clients all send at once, the controller has no spare waiters.
	waiting sync.Mutex // guards waiter
	waiter  *waiter
}

func (c *conn) entrance() entrance {
	if c.known.Load() {
		return c.controller.known
	}
	return c.controller.strangers
}

// Read takes its turn after the bytes have arrived, so a slow client occupies nothing. The end of a
// connection takes a turn too, because a crowd can also leave at once.
func (c *conn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	isFirst := n > 0 && !c.heard.Load()
	if isFirst {
		c.heard.Store(true)
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded): // net/http ends a read like this after each request
	case isFirst && c.encrypted:
		if !c.awaitHandshake() {
			return 0, errHandshakeRefused
		}
	case isFirst && c.startsProbe(buffer[:n]):
		c.controller.enter(context.Background(), c.controller.probes, 1)
	default:
		c.awaitRead()
	}
	if n > 0 && c.closed.Load() { // a request that cannot be answered must not begin
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *conn) startsProbe(received []byte) bool {
	return slices.ContainsFunc(c.probes, func(probe []byte) bool { return bytes.HasPrefix(received, probe) })
}

func (c *conn) Close() error {
	c.closed.Store(true)
	c.leaveSlot()
	return c.Conn.Close()
}

func (c *conn) awaitRead() {
	c.waiting.Lock()
	defer c.waiting.Unlock()
	waited, _ := c.controller.enterAs(context.Background(), time.Now(), c.waiter, c.entrance().read, demand{cost: 1})
	c.waited.Add(int64(waited))
}

// TakeReadWait returns how long the bytes of a connection have waited for their turns since the last
// call. It returns 0 for a connection that is not from Controller.Listener.
func TakeReadWait(connection net.Conn) time.Duration {
	if c := connUnder(connection); c != nil {
		return time.Duration(c.waited.Swap(0))
	}
	return 0
}

// connUnder returns the conn that a connection is or reads from, or nil.
func connUnder(connection net.Conn) *conn {
	switch c := connection.(type) {
	case *conn:
		return c
	case interface{ NetConn() net.Conn }:
		return connUnder(c.NetConn())
	}
	return nil
}

// awaitHandshake reports whether the handshake may begin.
func (c *conn) awaitHandshake() bool {
	arrived := time.Now()
	c.awaitRead() // because a timer allocates
	ctx, cancel := context.WithDeadline(context.Background(), arrived.Add(handshakeWaitMax))
	defer cancel()
	q := c.entrance().handshake
	_, admitted := c.controller.enter(ctx, q, 1)
	admitted = admitted && ctx.Err() == nil
	if !admitted {
		q.metrics.refused.Inc()
		c.controller.Turn(Visitors) // for closing the connection
	} else if time.Since(arrived) > time.Second {
		// The server's deadline is for slow clients, and must not count the wait.
		_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	}
	return admitted
}

// NetConn returns the connection below, as tls.Conn does.
func (c *conn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets a server end its side first, so that its last response is not lost in a reset.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
