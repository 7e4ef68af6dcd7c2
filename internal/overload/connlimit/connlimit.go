// Package connlimit accepts the connections of a port, and limits their number.
package connlimit

import (
	"container/list"
	"crypto/tls"
	"errors"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/overload/admission"
)

// Accept passes each new connection to serve. After an error, such as a lack of file descriptors,
// it logs the error and backs off. It returns nil when Accept fails after closing was closed, and an
// error if the listener was closed before.
func Accept(listener net.Listener, closing <-chan struct{}, log func(message string, fields ...any), serve func(net.Conn)) error {
	const waitMin, waitMax = 5 * time.Millisecond, time.Second
	for wait := waitMin; ; {
		conn, err := listener.Accept()
		if err == nil {
			wait = waitMin
			serve(conn)
			continue
		}
		select {
		case <-closing:
			return nil
		default:
		}
		if errors.Is(err, net.ErrClosed) {
			return err
		}
		if !errors.Is(err, syscall.EINVAL) { // the process is exiting, and has shut down its sockets
			log("cannot accept a connection; trying again; if this repeats, check the limit of open files (ulimit -n)", "error", err, "wait", wait)
		}
		select {
		case <-time.After(wait):
			wait = min(2*wait, waitMax)
		case <-closing:
			return nil
		}
	}
}

// Busy is the rank of a connection that is never evicted.
const Busy = math.MaxInt64

// Conn is a connection in a Set.
type Conn struct {
	net.Conn
	// Rank orders connections for eviction, lowest first. The search ends at a rank of 0, so a
	// server whose idle connections have this rank evicts in constant time.
	Rank    atomic.Int64
	Idle    bool          // set by Set.Touch; read it only in Set.All
	Evicted chan struct{} // closed when the connection has made room for another

	pinned atomic.Bool     // see Set.Pin; it changes only with the budget locked
	class  admission.Class // for which it is pinned
}

// Abort closes the connection without sending the TLS close_notify alert, which could block if the
// client is not reading.
func (c *Conn) Abort() {
	conn := c.Conn
	if encrypted, ok := conn.(*tls.Conn); ok {
		conn = encrypted.NetConn()
	}
	_ = conn.Close()
}

// Budget limits the connections of several ports together, so that one port can use all of it.
//
// A connection with a watch is never evicted, so watches could take all connections. They therefore count
// in an admission.Pool. While users or visitors have such connections, the budget allows up to three of
// the pool's reserves on top of max: for the watches of users, for those of services, and for requests.
type Budget struct {
	max    int
	pinned *admission.Pool

	mu   sync.Mutex // also guards the sets
	used int
	sets []*Set
}

// NewBudget returns a budget of so many connections. 0 means no limit.
func NewBudget(limit int) *Budget {
	limit = max(0, limit)
	return &Budget{max: limit, pinned: admission.NewPool(int64(limit))}
}

// reserves is how many reserves a budget can add to its limit.
const reserves = 3

// LimitReserves makes the budget exceed its limit by at most so many connections. Call it before the
// budget is used.
func (b *Budget) LimitReserves(connections int) {
	b.pinned.Reserve = min(b.pinned.Reserve, int64(connections/reserves))
}

// isExceededLocked reports whether a connection must be evicted.
func (b *Budget) isExceededLocked() bool {
	excess := int64(b.used - b.max)
	return b.max > 0 && excess > 0 && excess > min(b.pinned.Taken(admission.Users), reserves*b.pinned.Reserve)
}

// Used returns the number of connections of all ports.
func (b *Budget) Used() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// Set tracks the open connections of a port. When the budget is used up, the port with the most
// connections closes its lowest-ranked one, because clients keep connections open that they may
// never use again. Ranks of different ports are not compared.
type Set struct {
	Evictions prometheus.Counter // for the server to register
	budget    *Budget

	open  map[net.Conn]*list.Element // each connection's element in order
	order list.List                  // of *Conn; those of rank 0 are sorted, oldest first
}

// NewSet adds a port to the budget. metric names Set.Evictions.
func (b *Budget) NewSet(metric string) *Set {
	evictions := prometheus.NewCounter(prometheus.CounterOpts{Name: metric, Help: "Connections that were closed because the node had reached its limit on connections."})
	s := &Set{Evictions: evictions, budget: b, open: map[net.Conn]*list.Element{}}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sets = append(b.sets, s)
	return s
}

// Add adds an idle connection. If there are too many, it evicts one. That is the new one only if all
// others are busy.
func (s *Set) Add(conn net.Conn, rank int64) *Conn {
	added := &Conn{Conn: conn, Idle: true, Evicted: make(chan struct{})}
	added.Rank.Store(rank)
	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	s.open[conn] = s.order.PushBack(added)
	b.used++
	if !b.isExceededLocked() {
		return added
	}
	slices.SortFunc(b.sets, func(x, y *Set) int { return len(y.open) - len(x.open) })
	for _, set := range b.sets {
		if victim := set.lowestLocked(added); victim != nil {
			set.evictLocked(victim)
			return added
		}
	}
	s.evictLocked(added)
	return added
}

// lowestLocked returns the connection with the lowest rank other than spared, or nil if all are busy.
func (s *Set) lowestLocked(spared *Conn) (victim *Conn) {
	for lowest, left := int64(Busy), len(s.open); lowest != 0 && left > 0; left-- {
		first := s.order.Front().Value.(*Conn)
		if rank := first.Rank.Load(); rank < lowest && first != spared {
			victim, lowest = first, rank
		}
		s.order.MoveToBack(s.order.Front()) // so that the next search does not begin with it
	}
	return victim
}

func (s *Set) evictLocked(victim *Conn) {
	s.Evictions.Inc()
	victim.Abort()
	close(victim.Evicted)
	s.removeLocked(victim.Conn)
}

// Pin counts a connection that will stay busy for a watch, until Unpin, Touch or Remove is called. It
// returns false if the class has no room for another one. A connection counts only once.
func (s *Set) Pin(c *Conn, class admission.Class) bool {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	if c.pinned.Load() || s.open[c.Conn] == nil { // the watch of an evicted connection ends by itself
		return true
	}
	fits := s.budget.pinned.Take(class, 1)
	c.class = class
	c.pinned.Store(fits)
	return fits
}

// Unpin undoes Pin, if the connection is pinned.
func (s *Set) Unpin(c *Conn) {
	if !c.pinned.Load() { // spares most requests the lock
		return
	}
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	s.unpinLocked(c)
}

func (s *Set) unpinLocked(c *Conn) {
	wasPinned := c.pinned.Swap(false)
	if wasPinned {
		s.budget.pinned.Release(c.class, 1)
	}
}

// Touch makes conn the newest connection of rank 0, unless it has been evicted.
func (s *Set) Touch(conn net.Conn, idle bool) {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	if element := s.open[conn]; element != nil {
		element.Value.(*Conn).Idle = idle
		element.Value.(*Conn).Rank.Store(0)
		s.unpinLocked(element.Value.(*Conn))
		s.order.MoveToBack(element)
	}
}

// Remove forgets conn, which may have been evicted.
func (s *Set) Remove(conn net.Conn) {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	s.removeLocked(conn)
}

func (s *Set) removeLocked(conn net.Conn) {
	if element := s.open[conn]; element != nil {
		s.unpinLocked(element.Value.(*Conn))
		delete(s.open, conn)
		s.order.Remove(element)
		s.budget.used--
	}
}

// All iterates over the connections with the budget locked.
func (s *Set) All(yield func(*Conn) bool) {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	for e := s.order.Front(); e != nil && yield(e.Value.(*Conn)); {
		e = e.Next()
	}
}

// Len returns the number of connections.
func (s *Set) Len() int {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	return len(s.open)
}
