package redisapi

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/identity"
	"tally/internal/fair"
)

// Backend is the node behind the server. cluster.Node describes the methods.
type Backend interface {
	Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error)
	ReadGroups(ctx context.Context, caller counter.Caller, groups, keys []string, stale bool) ([]counter.Reading, error)
	List(ctx context.Context, prefix, after string, limit int, counters bool) (counter.GroupPage, error)
}

// Config is what a Server needs. All fields are required unless their comment says otherwise.
type Config struct {
	Backend Backend
	// Listener accepts the clients' connections. The server closes it.
	Listener net.Listener
	// TLS is nil for connections without TLS.
	TLS *tls.Config
	// Authenticate returns the caller with this token. Its errors are *counter.Error. Nil means
	// that callers need no token and may do everything.
	Authenticate func(token string) (identity.Principal, error)
	// CheckGroup returns an error if the group is not allowed to have counters.
	CheckGroup func(group string) *counter.Error
	// UserOperationsMax limits the keys in a command from a rate-limited user. 0 means no limit.
	UserOperationsMax int
	// ConnectionsMax is how many connections are open at a time. 0 is no limit.
	ConnectionsMax int
	// RequestTimeout is how long the backend may take for one command.
	RequestTimeout time.Duration
	// Now returns the cluster's time, by which counters expire.
	Now        func() time.Time
	Version    string
	Logger     hclog.Logger
	Registerer prometheus.Registerer
}

// Server owns a listener, its connections, and their goroutines.
type Server struct {
	config       Config
	commands     map[string]*command
	commandNames string // sorted, for the error about an unknown command
	scans        *scans
	transactions *fair.Shares // bytes of large transactions
	evicted      prometheus.Counter

	ctx     context.Context // cancelled to abort backend calls
	cancel  context.CancelFunc
	closing chan struct{} // closed when no more commands are read
	serving sync.WaitGroup
	err     error // why accepting ended; valid after serving.Wait

	mu          sync.Mutex
	connections map[*connection]struct{}
	lastID      int64
}

// Open starts a server. The caller must call Shutdown.
func Open(config Config) *Server {
	s := &Server{config: config, commands: commands(), scans: newScans(), closing: make(chan struct{}), connections: map[*connection]struct{}{}}
	s.commandNames = strings.Join(slices.Sorted(maps.Keys(s.commands)), " ")
	s.transactions = fair.NewShares(transactionsBytesMax, userTransactionsBytesMax)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.evicted = prometheus.NewCounter(prometheus.CounterOpts{Name: "tally_redis_connections_evicted_total", Help: "Connections closed because there were more than allowed."})
	config.Registerer.MustRegister(s.evicted, prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{Name: "tally_redis_connections_open", Help: "Open connections of Redis clients."},
		func() float64 {
			s.mu.Lock()
			defer s.mu.Unlock()
			return float64(len(s.connections))
		}))
	if config.TLS != nil {
		s.config.Listener = tls.NewListener(config.Listener, config.TLS)
	}
	s.serving.Go(s.accept)
	return s
}

// Addr returns the address at which the server listens.
func (s *Server) Addr() net.Addr { return s.config.Listener.Addr() }

// Err waits until the server has stopped and returns why it failed, nil after Shutdown.
func (s *Server) Err() error {
	s.serving.Wait()
	return s.err
}

func (s *Server) accept() {
	const retryDelay = 100 * time.Millisecond
	for {
		conn, err := s.config.Listener.Accept()
		switch {
		case err == nil:
			s.open(conn)
		case errors.Is(err, net.ErrClosed):
			select {
			case <-s.closing:
			default:
				s.err = err
			}
			return
		default: // for example too many open files
			s.config.Logger.Warn("cannot accept a connection", "error", err)
			select {
			case <-time.After(retryDelay):
			case <-s.closing:
				return
			}
		}
	}
}

// open serves a new connection. If there are too many, it closes one.
func (s *Server) open(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastID++
	c := &connection{Conn: conn, pipeline: pipeline{server: s, session: session{id: s.lastID, connected: time.Now()}}}
	c.used.Store(busy - 1) // the new connection is closed only if all others are busy
	s.connections[c] = struct{}{}
	if s.config.ConnectionsMax > 0 && len(s.connections) > s.config.ConnectionsMax {
		s.evictLocked()
	}
	if s.config.Authenticate == nil {
		c.used.Store(time.Now().UnixNano())
	} else {
		c.used.Store(s.lastID)
	}
	s.serving.Go(func() {
		defer s.close(c)
		c.serve()
	})
}

// evictLocked closes the oldest connection of a stranger, or else the one that has been idle
// longest.
func (s *Server) evictLocked() {
	var idlest *connection
	for c := range s.connections {
		if idlest == nil || c.used.Load() < idlest.used.Load() {
			idlest = c
		}
	}
	s.evicted.Inc()
	delete(s.connections, idlest)
	idlest.abort()
}

func (s *Server) close(c *connection) {
	_ = c.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.connections, c)
}

// Shutdown stops reading commands, waits until those in progress are answered or ctx ends, and closes
// all connections.
func (s *Server) Shutdown(ctx context.Context) {
	close(s.closing)
	_ = s.config.Listener.Close()
	s.mu.Lock()
	for c := range s.connections {
		_ = c.SetReadDeadline(time.Now()) // unblocks connections that wait for a command
		_ = c.SetWriteDeadline(time.Now().Add(drainTimeout))
	}
	s.mu.Unlock()
	stop := context.AfterFunc(ctx, s.abort)
	s.serving.Wait()
	stop()
	s.cancel()
}

// abort cuts off commands in progress.
func (s *Server) abort() {
	s.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.connections {
		c.abort()
	}
}

// asError returns the *counter.Error in err. Any other error is a bug in the server.
func (s *Server) asError(err error) *counter.Error {
	if known, ok := errors.AsType[*counter.Error](err); ok && known != nil {
		return known
	}
	s.config.Logger.Error("backend returned an unknown error", "error", err)
	return counter.Errorf(counter.Internal, "the server has a bug; its log has the details")
}
