package httpapi

import (
	"container/list"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// connections tracks a server's open connections. When there are more than max, it closes the least
// recently busy one, because clients keep connections open that they may never use again.
//
// A connection is busy only while it serves a fully received, authorized request. Incomplete
// requests therefore cannot lock other clients out. A rate-limited user's connection stops being
// busy when the reply is ready, so refused calls and unread replies cannot do that either.
type connections struct {
	max     int // 0: no limit
	evicted prometheus.Counter

	mu    sync.Mutex
	open  map[net.Conn]*list.Element // each connection's element in order
	order *list.List                 // of *connection; those that are not busy are sorted, oldest first
}

// connection is one open connection. It is stored in the context of each of its requests.
type connection struct {
	net.Conn
	pacer pacer       // shared by the connection's long polls
	idle  bool        // no request is in progress
	busy  atomic.Bool // protected from eviction; see connections

	evicted chan struct{} // closed when the connection has made room for another
}

type connectionKey struct{}

// connectionOf returns the connection of a request, nil in tests without a server.
func connectionOf(r *http.Request) *connection {
	one, _ := r.Context().Value(connectionKey{}).(*connection)
	return one
}

// setBusy sets whether the connection of a request is protected from eviction.
func setBusy(r *http.Request, busy bool) {
	if one := connectionOf(r); one != nil {
		one.busy.Store(busy)
	}
}

func newConnections(max int) *connections {
	return &connections{
		max: max,
		evicted: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tally_http_connections_evicted_total",
			Help: "Connections closed because there were more than allowed.",
		}),
		open:  map[net.Conn]*list.Element{},
		order: list.New(),
	}
}

// opened is the http.Server.ConnContext of the server.
func (c *connections) opened(ctx context.Context, conn net.Conn) context.Context {
	one := &connection{Conn: conn, idle: true, evicted: make(chan struct{})}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[conn] = c.order.PushBack(one)
	if c.max > 0 && len(c.open) > c.max {
		c.evictLocked()
	}
	return context.WithValue(ctx, connectionKey{}, one)
}

// stateChanged is the http.Server.ConnState of the server.
func (c *connections) stateChanged(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.open[conn]
	if element == nil {
		return // it has been evicted
	}
	if state == http.StateClosed || state == http.StateHijacked {
		c.removeLocked(element)
		return
	}
	one := element.Value.(*connection)
	one.idle = state != http.StateActive
	one.busy.Store(false)
	c.order.MoveToBack(element)
}

// evictLocked closes the least recently busy connection. The loop terminates because the connection
// that was just opened is not busy.
func (c *connections) evictLocked() {
	first := c.order.Front()
	for first.Value.(*connection).busy.Load() {
		c.order.MoveToBack(first) // the order of busy connections does not matter
		first = c.order.Front()
	}
	c.evicted.Inc()
	one := first.Value.(*connection)
	one.end()
	close(one.evicted)
	c.removeLocked(first)
}

// end closes the connection without sending the TLS close_notify alert, which could block if the
// client is not reading.
func (c *connection) end() {
	if encrypted, ok := c.Conn.(*tls.Conn); ok {
		_ = encrypted.NetConn().Close()
		return
	}
	_ = c.Close()
}

func (c *connections) removeLocked(element *list.Element) {
	delete(c.open, element.Value.(*connection).Conn)
	c.order.Remove(element)
}

// drain closes the idle connections. On the others, a write that is in progress must
// complete within writeTimeout, so that a client that does not read delays nobody.
func (c *connections) drain(writeTimeout time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, element := range c.open {
		if conn := element.Value.(*connection); conn.idle {
			conn.end()
		} else {
			_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
		}
	}
}

// endUnlessBusy closes all connections that are not busy, such as those with an unfinished body.
func (c *connections) endUnlessBusy() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, element := range c.open {
		if conn := element.Value.(*connection); !conn.busy.Load() {
			conn.end()
		}
	}
}
