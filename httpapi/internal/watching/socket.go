package watching

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gobwas/ws"

	"tally/counter"
	"tally/internal/access/service"
	"tally/internal/events/live"
)

// Limits of a socket. socketreader.go has those of the client's messages.
const (
	// authTimeout is how long a client has for its first message.
	authTimeout = 5 * time.Second
	// socketIdleTimeout is how long a socket can have no subscriptions and no requests.
	socketIdleTimeout = 2 * time.Minute
	// closeTimeout is how long a client has to read the node's last message, and to confirm the end.
	closeTimeout = time.Second
	// subscriptionsMax is how many subscriptions a socket can have at a time.
	subscriptionsMax = 1000
	// subscriptionsUnchecked is how many subscriptions a socket can begin with, or replace at once,
	// without a memory check. A page that was let in keeps working on a full node.
	subscriptionsUnchecked = 4
)

// A socket is a WebSocket that carries the subscriptions and requests of one client.
// docs/reference/websocket.md describes its messages.
//
// One goroutine reads (socketreader.go). The rounds of package live write the results of queries, and
// each watch of groups has a goroutine (subscription.go), as has each request (socketrequests.go). A
// timer sends progress messages and pings (socketpings.go), and ends a socket whose time is over. All of
// them write to the wire under mu, without waiting.
type socket struct {
	wire
	header  http.Header    // of the handshake
	caller  service.Caller // without a principal
	cluster string         // the value of X-Tally-Cluster
	quoted  bool
	setBusy func(bool)
	pin     func(*service.Caller) *counter.Error

	state         socketState
	session       *service.Session // nil before the first message; only the reader sets it
	subscriptions map[int64]*subscription
	added         int // subscriptions that replaced no other, up to subscriptionsUnchecked
	presences     int // subscriptions with a presence
	pings         pings
	route         *route // nil without a proxy
	requests      socketRequests
	farewell      []byte    // the last frames, while the socket drains
	idleSince     time.Time // when the last subscription or request ended
	timer         *time.Timer

	due      time.Time // of the next progress message
	finishes uint64    // how often finish has ended
	finished sync.Cond // is signalled then, and when the socket has drained
}

type socketState uint8

const (
	socketOpen     socketState = iota
	socketDraining             // the node only answers the requests that it has begun
	socketClosing              // the node has sent its last message
	socketClosed
)

// OpenSocket checks the handshake of a WebSocket.
func (c *Call) OpenSocket() (Replier, *counter.Error) {
	if !strings.EqualFold(c.R.Header.Get("Upgrade"), "websocket") {
		return nil, counter.Errorf(counter.InvalidRequest, "this path takes only a WebSocket; a proxy must use HTTP/1.1, and pass on the headers Upgrade and Connection").WithParam("Upgrade")
	}
	s := &socket{
		header: c.R.Header, caller: *c.Caller, cluster: c.W.Header().Get("X-Tally-Cluster"), quoted: c.Quoted,
		setBusy: c.SetBusy, pin: c.Pin, subscriptions: map[int64]*subscription{}, server: c.Server, tcp: c.Socket, release: c.Hijacked,
		requests: newSocketRequests(c.R, c.Gate),
	}
	if c.Hijacked == nil { // the server is not that of httpapi
		s.setBusy, s.release = func(bool) {}, func() {}
		s.pin = func(*service.Caller) *counter.Error { return nil }
	}
	s.owner, s.finished.L = s, &s.mu
	return &handshake{socket: s, w: c.W, r: c.R}, nil
}

// handshake is the reply to the request for a socket.
type handshake struct {
	socket *socket
	w      http.ResponseWriter
	r      *http.Request
}

// Serve implements Replier.
func (h *handshake) Serve() bool {
	s := h.socket
	// Several lines of a header are one list, but the library reads only the first.
	h.r.Header.Set("Connection", strings.Join(h.r.Header["Connection"], ", "))
	conn, buffered, _, err := ws.HTTPUpgrader{Timeout: authTimeout, Header: h.w.Header()}.Upgrade(h.r, h.w)
	if conn == nil {
		return false
	}
	if s.conn = conn; err == nil && s.tcp != nil {
		err = s.tcp.Take()
	}
	if err != nil {
		s.disconnectLocked(true)
		return true
	}
	s.server.sockets.Inc()
	s.mu.Lock()
	s.route = s.server.routes.add(h.r)
	s.timer = time.AfterFunc(authTimeout, s.tick)
	s.mu.Unlock()
	// The buffers of net/http would take more memory than the whole socket.
	var from io.Reader = conn
	if early, _ := buffered.Peek(buffered.Reader.Buffered()); len(early) > 0 {
		from = io.MultiReader(bytes.NewReader(bytes.Clone(early)), conn)
	}
	go newSocketReader(s, from).run()
	return true
}

// tick runs when the timer fires.
func (s *socket) tick() {
	s.mu.Lock()
	session := s.session
	s.mu.Unlock()
	if session != nil {
		session.Authenticate()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.state != socketOpen: // the timer of closing has taken over
	case s.session == nil:
		s.failLocked(counter.Errorf(counter.InvalidRequest, `no message has come for %v; begin with {"type":"auth"} and your token`, authTimeout))
	case s.session.Refusal() != nil:
		s.failLocked(s.session.Refusal())
	case len(s.subscriptions) == 0 && time.Since(s.idleSince) >= socketIdleTimeout:
		s.beginClosingLocked(nil, ws.StatusNormalClosure)
	case s.presences > 0 && s.pings.exhausted(time.Now()):
		s.removeAllLocked(live.Left)
		s.beginClosingLocked(nil, ws.StatusGoingAway)
	default:
		if !time.Now().Before(s.nextWriteLocked()) {
			s.sendLocked(appendProgressMessage(nil))
		}
		s.setTimerLocked()
	}
}

// nextWriteLocked returns when progress or a ping is due.
func (s *socket) nextWriteLocked() time.Time {
	if s.presences > 0 && s.pings.due.Before(s.due) {
		return s.pings.due
	}
	return s.due
}

// setTimerLocked makes the timer fire when a write is due, or when the token expires.
func (s *socket) setTimerLocked() {
	next := s.nextWriteLocked()
	if expires := s.session.Caller().Principal.Expires; !expires.IsZero() && expires.Before(next) {
		next = expires
	}
	if s.state == socketOpen {
		s.timer.Reset(time.Until(next))
	}
}

// sendLocked sends whole frames, unless the socket is closing. It never waits. A caller that could send
// without bounds calls awaitClientLocked, or sends nothing while the socket is blocked.
func (s *socket) sendLocked(frames []byte) {
	if s.state != socketOpen && s.state != socketDraining {
		return
	}
	now := time.Now()
	s.due = now.Add(progressInterval - jitter(progressJitter))
	if s.presences > 0 && s.pings.take(now, len(frames)) {
		frames = appendFrame(slices.Clip(frames), ws.OpPing, nil)
	}
	if len(s.requests.running) > 0 && !s.blocked {
		// A server that stops sets a deadline, and a request can take longer than that.
		_ = s.conn.SetWriteDeadline(time.Time{})
	}
	s.writeLocked(frames)
}

// catchUpLocked implements wireOwner.
func (s *socket) catchUpLocked() {
	for _, u := range s.subscriptions {
		u.catchUpLocked()
	}
	s.finishes++
	s.finished.Broadcast()
}

// awaitClientLocked waits until the kernel has taken all that was sent so far. It releases mu meanwhile.
func (s *socket) awaitClientLocked() {
	// One finish is running, and the next one has the queue.
	for until := s.finishes + 2; s.blocked && s.finishes < until; {
		s.finished.Wait()
	}
}

// failLocked tells the client why the socket ends, and begins to close it.
func (s *socket) failLocked(err *counter.Error) {
	status := ws.StatusPolicyViolation
	switch {
	case err.Code == counter.BodyTooLarge:
		status = ws.StatusMessageTooBig
	case service.IsTemporary(err):
		status = ws.StatusGoingAway
	}
	s.beginClosingLocked(s.appendErrorMessage(nil, 0, err), status)
}

// beginClosingLocked ends the subscriptions. The last frames follow when all requests are answered.
func (s *socket) beginClosingLocked(last []byte, status ws.StatusCode) {
	if s.state != socketOpen {
		return
	}
	if s.pings.unanswered > 0 {
		s.removeAllLocked(s.pings.stay(time.Now()))
	} else {
		s.removeAllLocked(live.Interrupted)
	}
	s.state = socketDraining
	s.farewell = appendFrame(last, ws.OpClose, ws.NewCloseFrameBody(status, ""))
	s.sayFarewellLocked()
}

// sayFarewellLocked sends the last frames if the socket has drained. The connection stays until the
// client confirms: closing it with unread input would reset it, and could discard those frames.
func (s *socket) sayFarewellLocked() {
	if s.state != socketDraining || len(s.requests.running) > 0 {
		return
	}
	s.sendLocked(s.farewell)
	if s.state == socketDraining {
		s.state = socketClosing
		s.finished.Broadcast()
		s.timer.Stop()
		s.timer = time.AfterFunc(closeTimeout, s.close)
	}
}

func (s *socket) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeLocked()
}

func (s *socket) closeLocked() {
	if s.state == socketClosed {
		return
	}
	s.state = socketClosed
	s.finished.Broadcast()
	s.requests.cancel()
	s.removeAllLocked(s.pings.stay(time.Now()))
	s.server.routes.remove(s.route)
	s.timer.Stop()
	s.disconnectLocked(false)
	s.server.sockets.Dec()
}

func (s *socket) removeAllLocked(stay live.Stay) {
	for _, u := range s.subscriptions {
		u.removeLocked(stay)
	}
}

// updateBusyLocked protects the socket from eviction while it has a subscription or a busy request.
func (s *socket) updateBusyLocked() {
	isBusy := func(x *Exchange) bool { return x.busy }
	s.setBusy(len(s.subscriptions) > 0 || slices.ContainsFunc(s.requests.running, isBusy))
}
