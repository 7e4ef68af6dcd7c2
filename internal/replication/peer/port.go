package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/replication/deadline"
	"tally/internal/system/tlsfiles"
)

var errClosed = errors.New("peer: the port is closed")

// Config configures a Port. Its functions are called from many goroutines at the same time, and
// only after Open has returned.
type Config struct {
	// Network makes the connections; required.
	Network Network
	// ListenAddr is the address passed to Network.Listen; required.
	ListenAddr string
	// Self returns this node's current hello; required.
	Self func() Hello
	// Admit returns an error to refuse a peer. The error text is reported on both nodes. Admit is
	// called after the cluster IDs have been checked. If Admit is nil, all peers are admitted.
	Admit func(Hello) error
	// AdmitStream is called after the handshake of an incoming stream, before its handler. An error
	// closes the stream. May be nil.
	AdmitStream func(Hello) error
	// OnHello is called with the other node's hello when both nodes have accepted each
	// other, even if another node was expected at that address. May be nil.
	OnHello func(Hello)
	// OnRefused is called when a node has dialed this one and then refused it. It may be nil. Both
	// nodes log the refusal in any case.
	OnRefused func(*RefusedError)
	// OnOtherCluster is called with the hello of a node that has passed the TLS check, and is refused because
	// it belongs to another cluster. May be nil.
	OnOtherCluster func(Hello)
	// Claim returns the Hello.Claim for such a node if it only asks for this node's hello. May be nil.
	Claim func(asker Hello) Claim
	// Resolve returns the current address of a node. If it is nil, no address is known.
	Resolve func(nodeID string) (addr string, ok bool)
	// TLS has the files with which nodes authenticate each other. Empty turns TLS off.
	TLS tlsfiles.Files
	// NodeID is the node ID that the certificate must have; required with TLS.
	NodeID string
	// Alias has the other names that certificates may have. May be nil.
	Alias Alias
	// ConnectionsMax limits inbound connections. Half of the limit is for connections still in the
	// handshake, and half for established ones. When either half is full, the port closes the
	// connection in it that has been idle longest. 0 means DefaultConnectionsMax.
	ConnectionsMax int
	// HeartbeatTimeout is Raft's heartbeat timeout. The port's deadlines grow with it. May be 0.
	HeartbeatTimeout time.Duration
	// Logger may be nil.
	Logger hclog.Logger
	// Registerer may be nil. Two ports need two registries.
	Registerer prometheus.Registerer
}

// Port is one node's end of all connections between nodes.
type Port struct {
	config   Config
	logger   hclog.Logger
	metrics  *metrics
	listener net.Listener
	keyring  *tlsfiles.Keyring // nil without TLS
	logLimit *logLimit
	names    *names

	deadlines deadline.Set

	// Written only before Serve.
	handlers [256]Handler
	streams  map[StreamKind]stream

	ctx    context.Context // ends when Close begins
	cancel context.CancelFunc
	wg     sync.WaitGroup // tracks all goroutines; add to it only while holding mu

	mu       sync.Mutex
	serving  bool
	closed   bool
	conns    map[*conn]struct{} // open connections
	lastConn uint64             // sequence number of the newest connection
	links    map[string]*link   // the newest of each node, by its ID
}

// Open starts listening. Connections are not accepted until Serve is called, so that handlers can
// be registered first.
func Open(config Config) (*Port, error) {
	if config.OnHello == nil {
		config.OnHello = func(Hello) {}
	}
	if config.ConnectionsMax <= 0 {
		config.ConnectionsMax = DefaultConnectionsMax
	}
	p := &Port{
		config:   config,
		logger:   cmp.Or(config.Logger, hclog.NewNullLogger()),
		metrics:  newMetrics(),
		logLimit: newLogLimit(),
		streams:  make(map[StreamKind]stream),
		conns:    make(map[*conn]struct{}),
		links:    make(map[string]*link),

		deadlines: deadline.For(config.HeartbeatTimeout),
	}
	resolver, _ := config.Network.(Resolver)
	p.names = &names{port: p, resolver: resolver, byHost: map[string]*name{}}
	var err error
	if config.TLS.Enabled() {
		if p.keyring, err = tlsfiles.Open(config.TLS, config.Alias.checkNode(config.TLS, config.NodeID), p.logger); err != nil {
			return nil, fmt.Errorf("peer TLS: %w", err)
		}
		p.metrics.Set = append(p.metrics.Set, p.keyring.Collectors("peer")...)
	}
	if p.listener, err = config.Network.Listen(config.ListenAddr); err != nil {
		return nil, fmt.Errorf("peer: cannot listen: %w", err)
	}
	if err := p.metrics.Register(config.Registerer); err != nil {
		return nil, errors.Join(fmt.Errorf("peer: cannot register metrics: %w", err), p.listener.Close())
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	if p.keyring != nil {
		p.spawn(func() { p.keyring.Watch(p.ctx, p.closeUntrusted) })
	}
	return p, nil
}

// TLSBroken reports whether the TLS files have changed and cannot be used.
func (p *Port) TLSBroken() bool { return p.keyring.Broken() }

// ReloadTLS makes the port read its certificates again now.
func (p *Port) ReloadTLS() {
	if p.keyring != nil {
		p.keyring.Reload()
	}
}

// Handle sets the handler of a method. Call it before Serve.
func (p *Port) Handle(method Method, handler Handler) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.serving {
		panic("peer: Handle after Serve")
	}
	p.handlers[method] = handler
}

// Serve starts to accept connections and returns.
func (p *Port) Serve() {
	p.mu.Lock()
	p.serving = true
	p.mu.Unlock()
	p.spawn(p.accept)
}

// Addr returns the address that the port listens on.
func (p *Port) Addr() net.Addr { return p.listener.Addr() }

// Context returns a context that ends when Close begins.
func (p *Port) Context() context.Context { return p.ctx }

// Close closes all connections, ends all calls, and waits for all goroutines of the port,
// including handlers. A second call waits too and returns nil.
func (p *Port) Close() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		p.wg.Wait()
		return nil
	}
	p.closed = true
	p.mu.Unlock()

	p.cancel()
	err := p.listener.Close()
	for _, c := range p.connsWith(func(*conn) bool { return true }) {
		_ = c.Close()
	}
	p.wg.Wait()
	return err
}

// spawn runs f on a goroutine that Close waits for. After Close has begun it does nothing
// and reports false.
func (p *Port) spawn(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.wg.Go(f)
	return true
}

// Resolve returns the current address of a node, and false if it is unknown.
func (p *Port) Resolve(nodeID string) (string, bool) {
	if p.config.Resolve == nil {
		return "", false
	}
	return p.config.Resolve(nodeID)
}
