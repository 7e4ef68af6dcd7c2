package watching

import (
	"container/list"
	"net"
	"net/http"
	"sync"
	"time"

	"tally/internal/events/live"
)

// A browser closes the socket of a closed tab with the status 1001. When Caddy is reloaded, it closes
// all its sockets with the same frame, and their clients return within three seconds. One frame cannot
// tell the two apart, but the proxy's other sockets can: if any outlives the frame, it was no reload.
const (
	// reloadTime is how long a proxy may take to close all its sockets.
	reloadTime = 500 * time.Millisecond
	// reloadStay covers the clients' return. It is also the stay of the last viewer behind a proxy, who
	// must leave the count within four seconds.
	reloadStay = live.Stay(3500 * time.Millisecond)
	// reloadOverlap is how long a proxy's new configuration may accept sockets before the old one ends.
	reloadOverlap = time.Second
)

// routes has the open sockets that have come through each proxy. The zero value is ready for use.
type routes struct {
	mu      sync.Mutex
	byProxy map[string]*list.List // of the times at which they were opened, oldest first
}

// A route is the place of one socket in routes.
type route struct {
	proxy  string
	opened *list.Element
}

// add returns nil if the handshake has not come through a proxy. The proxy need not be trusted, because
// a client that imitates one only delays its own departure.
func (r *routes) add(handshake *http.Request) *route {
	if handshake.Header["X-Forwarded-For"] == nil {
		return nil
	}
	proxy, _, _ := net.SplitHostPort(handshake.RemoteAddr) // all addresses without a port are one proxy
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byProxy == nil {
		r.byProxy = map[string]*list.List{}
	}
	if r.byProxy[proxy] == nil {
		r.byProxy[proxy] = list.New()
	}
	return &route{proxy, r.byProxy[proxy].PushBack(time.Now())}
}

// remove undoes add.
func (r *routes) remove(one *route) {
	if one == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	sockets := r.byProxy[one.proxy]
	sockets.Remove(one.opened)
	if sockets.Len() == 0 {
		delete(r.byProxy, one.proxy)
	}
}

// openSince reports whether a socket through the proxy has been open since a time.
func (r *routes) openSince(proxy string, since time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	sockets := r.byProxy[proxy]
	return sockets != nil && !sockets.Front().Value.(time.Time).After(since)
}

// departInDoubtLocked ends the subscriptions of a socket that either its viewer or its proxy has
// closed. Their presences end after reloadTime, when it is clear how long the viewer may stay.
func (s *socket) departInDoubtLocked() {
	routes, proxy, before := &s.server.routes, s.route.proxy, time.Now().Add(-reloadOverlap)
	for _, u := range s.subscriptions {
		if u.present {
			depart := u.query.Detach()
			u.query = nil
			time.AfterFunc(reloadTime, func() {
				stay := reloadStay
				if routes.openSince(proxy, before) {
					stay = live.Left
				}
				depart(stay - live.Stay(reloadTime))
			})
		}
		u.removeLocked(live.Left)
	}
}
