package server

import (
	"net"
	"net/http"
	"time"

	"tally/httpapi"
)

// startGrace is how long after the HTTP port opens a request waits for the node to start. Most starts
// are shorter, and so refuse no request.
const startGrace = time.Second

// startGate is the handler of the HTTP server. With Config.RefuseWhileLoading, the server runs before
// the node has loaded its data, because that can take minutes, and other nodes can serve the clients.
type startGate struct {
	starting http.Handler
	graceEnd time.Time

	opened chan struct{}
	node   *Node // use its parts only after opened is closed
}

func newStartGate(n *Node) (*startGate, error) {
	starting, err := httpapi.NewStarting(n.config.CORSOrigins)
	if err != nil {
		return nil, err
	}
	return &startGate{starting: starting, graceEnd: time.Now().Add(startGrace), opened: make(chan struct{}), node: n}, nil
}

// open passes all further requests to the node's handler.
func (g *startGate) open() { close(g.opened) }

func (g *startGate) isOpen() bool {
	select {
	case <-g.opened:
		return true
	default:
		return false
	}
}

// ServeHTTP implements http.Handler.
func (g *startGate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !g.isOpen() {
		select {
		case <-g.opened:
		case <-time.After(time.Until(g.graceEnd)):
			g.starting.ServeHTTP(w, r)
			return
		}
	}
	g.node.handler.ServeHTTP(w, r)
}

// IsSick implements httpapi.ServerConfig.Health.
func (g *startGate) IsSick() bool { return g.isOpen() && g.node.cluster.IsSick() }

// hasLeader reports whether the node has started and knows a leader.
func (g *startGate) hasLeader() bool { return g.isOpen() && g.node.cluster.HasLeader() }

// checkPort reports whether the node can listen on an address that it opens later. Until then, the
// system refuses connections, whereas an open port would accept them and stay silent. Failing only
// later would leave behind a data directory that is bound to this node ID.
func (n *Node) checkPort(addr, setting string) error {
	listener, err := n.listen(addr, setting)
	if err != nil {
		return err
	}
	return listener.Close()
}

// waitingPort is the Redis port of a node that is starting. Like HTTP requests, its connections wait.
// With Config.RefuseWhileLoading, it is closed from the end of startGrace until the node serves, so
// that clients try other nodes.
type waitingPort struct {
	listener net.Listener
	closer   *time.Timer // nil if the port stays open
	closed   chan struct{}
	reopen   func() (net.Listener, error)
}

// reserveRedis opens the Redis port, and sets its advertised address.
func (n *Node) reserveRedis() (*waitingPort, error) {
	listen := func() (net.Listener, error) { return n.listen(n.config.RedisAddr, "redis-addr") }
	listener, err := listen()
	if err != nil {
		return nil, err
	}
	n.redisAddr = n.config.redisAddr(listener, n.httpURL)
	p := &waitingPort{listener: listener, closed: make(chan struct{}), reopen: listen}
	if !n.config.RefuseWhileLoading {
		return p, nil
	}
	// No client knows a port that the system has chosen, and another program could take it if it were closed.
	if _, port, _ := net.SplitHostPort(n.config.RedisAddr); port != "0" && port != "" {
		p.closer = time.AfterFunc(startGrace, func() {
			_ = listener.Close() // if the port stays open, take reports it
			close(p.closed)
		})
	}
	return p, nil
}

// take ends the waiting, and returns the open port.
func (p *waitingPort) take() (_ net.Listener, err error) {
	wasClosed := p.stopCloser()
	if wasClosed {
		p.listener, err = p.reopen()
	}
	return p.listener, err
}

// close ends a start that has failed.
func (p *waitingPort) close() error {
	wasClosed := p.stopCloser()
	if wasClosed || p.listener == nil {
		return nil
	}
	return p.listener.Close()
}

// stopCloser keeps the port from being closed later, and reports whether it was closed already.
func (p *waitingPort) stopCloser() (wasClosed bool) {
	closer := p.closer
	p.closer = nil
	if closer == nil || closer.Stop() {
		return false
	}
	<-p.closed
	return true
}
