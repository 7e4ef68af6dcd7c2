package watching

import (
	"context"
	"net/http"
	"slices"
	"time"

	"tally/counter"
	"tally/internal/access/service"
)

// requestsMax is how many requests of a socket can be unanswered.
const requestsMax = 16

// A Gate lets a server that stops wait for the requests on its sockets.
type Gate interface {
	// Enter reports whether a request may begin. If so, Leave must follow.
	Enter() bool
	Leave()
}

// socketRequests is what a socket needs to carry requests.
type socketRequests struct {
	gate             Gate
	host, remoteAddr string          // of the handshake
	ctx              context.Context // has the values of the handshake's context
	cancel           context.CancelFunc

	running []*Exchange // the socket's mutex guards it
}

func newSocketRequests(handshake *http.Request, gate Gate) socketRequests {
	ctx, cancel := context.WithCancel(context.WithoutCancel(handshake.Context()))
	return socketRequests{gate: gate, host: handshake.Host, remoteAddr: handshake.RemoteAddr, ctx: ctx, cancel: cancel}
}

// request starts the request of a message, or refuses it. refusal is the error of the message, if any.
func (r *socketReader) request(m *clientMessage, refusal *counter.Error, reserved reservation) {
	x := &Exchange{Refusal: refusal, socket: r.socket, id: m.id, reserved: reserved, header: http.Header{}}
	request, caller := r.httpRequest(m), r.session.Caller()
	if x.Refusal == nil {
		x.Refusal = x.begin()
	}
	if x.Refusal != nil {
		x.serve(request, &caller) // without a goroutine, because nothing would bound their number
		return
	}
	r.pace.Refund(frameInterval) // a request has the limits of HTTP instead
	go func() {
		defer r.requests.gate.Leave()
		x.serve(request, &caller)
	}()
}

// begin adds the exchange to the running ones, or returns a definite error.
func (x *Exchange) begin() *counter.Error {
	s := x.socket
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.server.SocketRequests:
		return counter.Errorf(counter.InvalidRequest, "this node takes no requests on sockets; use HTTP, or start it with --socket-requests")
	case s.state != socketOpen:
		return counter.Errorf(counter.Overloaded, "the socket is closing; nothing was changed; use HTTP, or another socket")
	case len(s.requests.running) == requestsMax:
		return counter.Errorf(counter.Overloaded, "a socket can have %d unanswered requests; nothing was changed; wait for a response", requestsMax)
	}
	entered := s.requests.gate.Enter()
	if !entered {
		return counter.Errorf(counter.ShuttingDown, "the node is shutting down; ask another node")
	}
	s.requests.running = append(s.requests.running, x)
	return nil
}

// serve runs the handler, and sends its response. If it cannot, it closes the socket, so that the client
// knows that the outcome is unknown.
func (x *Exchange) serve(request *http.Request, caller *service.Caller) {
	s := x.socket
	defer func() {
		if fault := recover(); fault == http.ErrAbortHandler {
			s.close()
		} else if fault != nil {
			panic(fault)
		}
	}()
	x.handle(request)

	buffer := s.server.takeBuffer()
	defer s.server.putBuffer(buffer)
	*buffer = x.appendResponse(*buffer)
	if err := s.server.deliver(caller, *buffer, x.finish); err != nil {
		s.server.countDropped(err)
		s.close()
	}
}

func (x *Exchange) handle(request *http.Request) {
	defer x.reserved.release()
	x.socket.server.Handler.ServeHTTP(x, request)
}

// finish sends the response, and waits until the kernel has taken it.
func (x *Exchange) finish(response []byte) error {
	s := x.socket
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sendLocked(response)
	s.requests.running = slices.DeleteFunc(s.requests.running, func(other *Exchange) bool { return other == x })
	s.idleSince = time.Now()
	s.updateBusyLocked()
	s.sayFarewellLocked()
	s.awaitClientLocked()
	return nil
}

// SetBusy says whether the request protects its socket from eviction.
func (x *Exchange) SetBusy(busy bool) {
	x.socket.mu.Lock()
	defer x.socket.mu.Unlock()
	x.busy = busy
	x.socket.updateBusyLocked()
}
