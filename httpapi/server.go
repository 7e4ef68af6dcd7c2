package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/overload/admission"
	"tally/internal/overload/connlimit"
	"tally/internal/system/nonblock"
	"tally/internal/system/tlsfiles"
)

// Limits of a connection. Each reply sets its own write deadline, because a stream
// is written for hours. The read timeout does not end a watch: net/http removes it
// when the request has been read.
const (
	headerTimeout  = 5 * time.Second  // from the first byte of a request to the end of its header
	readTimeout    = 15 * time.Second // from the first byte to the end of the body
	idleTimeout    = 2 * time.Minute  // between two requests
	headerBytesMax = 32 << 10         // request line and headers; allows for 20 long keys

	// drainTimeout limits writes and incomplete requests that are in progress at shutdown.
	drainTimeout = time.Second
)

// ServerConfig is what a Server needs. Handler and Listener are required.
type ServerConfig struct {
	Handler http.Handler
	// Listener accepts the clients' connections. The server closes it.
	Listener net.Listener
	// TLS has the certificate of the node. Nil means HTTP without TLS.
	TLS *tlsfiles.Keyring
	// Budget limits the open connections, together with those of other ports. If there are more, the
	// least recently busy one is closed; see connections. Nil means no limit.
	Budget *connlimit.Budget
	// Health, unless it is nil, says whether clients should move to other nodes. Responses then close
	// their connections, as after AnnounceStop.
	Health interface{ IsSick() bool }
	// Admission, unless it is nil, makes the connections take turns.
	Admission  *admission.Controller
	Logger     hclog.Logger
	Registerer prometheus.Registerer // nil: no metrics
}

// Server owns a listener, its connections, and the goroutine that accepts them.
type Server struct {
	http        *http.Server
	listener    net.Listener
	connections connections
	stop        atomic.Pointer[plannedStop] // nil until AnnounceStop
	tls         *tlsfiles.Keyring           // nil without TLS
	done        chan struct{}               // closed when accepting has ended
	err         error                       // why it ended, nil after Shutdown or Close; read it after done
}

// Open starts a server. The caller must call Shutdown or Close.
func Open(config ServerConfig) *Server {
	open := cmp.Or(config.Budget, connlimit.NewBudget(0)).NewSet("tally_http_connections_evicted_total")
	s := &Server{listener: nonblock.Listener(config.Listener), connections: connections{open, new(gate)}, tls: config.TLS, done: make(chan struct{})}
	if config.Admission != nil {
		s.listener = config.Admission.Listener(s.listener, s.tls != nil, probeStarts...)
	}
	if config.Registerer != nil {
		config.Registerer.MustRegister(s.connections.Evictions)
		if s.tls != nil {
			config.Registerer.MustRegister(s.tls.Collectors("http")...)
		}
	}
	s.http = &http.Server{
		Handler:           s.closingOldConnections(config.Handler, config.Health),
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    headerBytesMax,
		ConnContext:       s.connections.opened,
		ConnState:         s.connections.stateChanged,
		ErrorLog:          log.New(errorLog{cmp.Or(config.Logger, hclog.NewNullLogger())}, "", 0),
		Protocols:         new(http.Protocols),
	}
	// Serve only HTTP/1: pacer and connections assume one request per connection at a time.
	s.http.Protocols.SetHTTP1(true)
	go s.serve()
	return s
}

func (s *Server) serve() {
	defer close(s.done)
	if err := s.accept(); !errors.Is(err, http.ErrServerClosed) {
		s.err = err
	}
}

// accept serves connections until the server is closed.
func (s *Server) accept() error {
	if s.tls == nil {
		return s.http.Serve(s.listener)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() { s.tls.Watch(ctx, func() {}) })
	defer watching.Wait()
	defer cancel()
	s.http.TLSConfig = s.tls.ForClients()
	return s.http.ServeTLS(s.listener, "", "")
}

// ReloadTLS makes the server read its certificate again now.
func (s *Server) ReloadTLS() {
	if s.tls != nil {
		s.tls.Reload()
	}
}

// errorLog logs the errors that net/http reports, one with each Write.
type errorLog struct{ hclog.Logger }

func (l errorLog) Write(line []byte) (int, error) {
	level := hclog.Warn
	if bytes.HasPrefix(line, []byte("http: TLS handshake error")) {
		level = hclog.Debug // otherwise anyone could fill the disk
	}
	l.Log(level, string(bytes.TrimSpace(line)))
	return len(line), nil
}

// Addr returns the address at which the server listens.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Done is closed when the server has stopped accepting connections. If neither
// Shutdown nor Close was called, it has failed, and Err returns why.
func (s *Server) Done() <-chan struct{} { return s.done }

// Err waits for Done and returns why the server failed, nil if it did not.
func (s *Server) Err() error {
	<-s.done
	return s.err
}

// Shutdown stops accepting connections, waits until every request is answered or ctx
// ends, and closes all connections. It returns the error of ctx if requests were cut off.
func (s *Server) Shutdown(ctx context.Context) error {
	// net/http also closes idle connections, but waits until a never-used connection is 5 s old.
	// Clients often open such connections in advance.
	var drained sync.WaitGroup
	drained.Go(func() {
		<-s.done // no more connections are accepted
		s.connections.drain(drainTimeout)
	})
	draining, cancel := context.WithCancel(ctx)
	drained.Go(func() { s.connections.endStalled(draining, drainTimeout) })
	err := s.http.Shutdown(ctx)
	err = cmp.Or(err, s.connections.gate.shut(ctx))
	cancel()
	err = errors.Join(err, s.Close())
	drained.Wait()
	return err
}

// Close stops at once and cuts off requests in progress.
func (s *Server) Close() error {
	err := s.http.Close()
	<-s.done
	for conn := range s.connections.All { // net/http has forgotten those of live queries
		conn.Abort()
	}
	return err
}
