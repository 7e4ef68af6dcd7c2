package httpapi_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/httpapi"
	"tally/internal/overload/connlimit"
	"tally/internal/system/certs"
	"tally/internal/system/tlsfiles"
	"tally/internal/testkit/pipenet"
)

// tlsServer is a server with a certificate, on a network in memory. It needs a synctest bubble.
type tlsServer struct {
	t       *testing.T
	dir     string // of the certificates
	network *pipenet.Network
	log     *strings.Builder
	deaf    atomic.Bool // the first client reads nothing more
}

func openTLSServer(t *testing.T, connectionsMax int) *tlsServer {
	t.Helper()
	s := &tlsServer{t: t, dir: t.TempDir(), network: pipenet.New(), log: new(strings.Builder)}
	s.certify("server")
	logger := hclog.New(&hclog.LoggerOptions{Output: s.log, Level: hclog.Info})
	keyring, err := tlsfiles.Open(tlsfiles.Files{Cert: certs.CertFile(s.dir, "n1"), Key: certs.KeyFile(s.dir, "n1")}, nil, logger)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := s.network.Host("server").Listen("server:443")
	if err != nil {
		t.Fatal(err)
	}
	server := httpapi.Open(httpapi.ServerConfig{
		Handler: newAPI(t).handler, Listener: &deafListener{Listener: listener, deaf: &s.deaf},
		TLS: keyring, Budget: connlimit.NewBudget(connectionsMax), Logger: logger,
	})
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// certify gives the server a new certificate for a host.
func (s *tlsServer) certify(host string) {
	s.t.Helper()
	if err := certs.Make(s.dir, []string{"n1"}, []string{host}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *tlsServer) dial() net.Conn {
	s.t.Helper()
	conn, err := s.network.Host("client").Dial(s.t.Context(), "server:443")
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// connect makes a TLS connection as a client that trusts the CA.
func (s *tlsServer) connect(host string, newest uint16) (*tls.Conn, error) {
	s.t.Helper()
	data, err := os.ReadFile(certs.CAFile(s.dir))
	if err != nil {
		s.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(data)
	conn := tls.Client(s.dial(), &tls.Config{RootCAs: roots, ServerName: host, MaxVersion: newest, NextProtos: []string{"h2", "http/1.1"}})
	return conn, conn.HandshakeContext(s.t.Context())
}

// TestClientsUseTLS: clients with TLS 1.2 or 1.3 are answered over HTTP/1.1.
func TestClientsUseTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openTLSServer(t, 0)
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			conn, err := s.connect("server", version)
			if err != nil {
				t.Fatalf("%s: %v", tls.VersionName(version), err)
			}
			if state := conn.ConnectionState(); state.Version != version || state.NegotiatedProtocol != "http/1.1" {
				t.Errorf("%s and %q", tls.VersionName(state.Version), state.NegotiatedProtocol)
			}
			send(t, conn, "GET /livez HTTP/1.1\r\nHost: server\r\n\r\n")
			if response := readResponse(t, conn); response.StatusCode != http.StatusOK {
				t.Errorf("got %d", response.StatusCode)
			}
		}
		if _, err := s.connect("server", tls.VersionTLS11); err == nil {
			t.Error("TLS 1.1 is accepted")
		}
	})
}

// TestStrangersDoNotFillTheLog: connections without TLS, or that end in the handshake, are answered
// or closed, and not logged.
func TestStrangersDoNotFillTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openTLSServer(t, 0)
		conn := s.dial()
		send(t, conn, "GET /livez HTTP/1.1\r\nHost: server\r\n\r\n")
		reply, err := io.ReadAll(conn)
		if err != nil || !strings.Contains(string(reply), "400 Bad Request") || !strings.Contains(string(reply), "HTTPS") {
			t.Errorf("a request without TLS got %q, error %v", reply, err)
		}
		if _, err := s.connect("evil.example", tls.VersionTLS13); err == nil {
			t.Error("the certificate is good for every host")
		}
		if err := s.dial().Close(); err != nil {
			t.Error(err)
		}
		silent := s.dial()
		if _, err := silent.Read(make([]byte, 1)); err == nil { // until the server closes it
			t.Error("a silent connection got data")
		}
		synctest.Wait()
		if s.log.Len() > 0 {
			t.Errorf("the log has %s", s.log)
		}
	})
}

// TestNewCertificateForClientsIsUsed: new connections get the new certificate. Those that are open
// stay.
func TestNewCertificateForClientsIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openTLSServer(t, 0)
		old, err := s.connect("server", tls.VersionTLS13)
		if err != nil {
			t.Fatal(err)
		}
		livez := func() {
			t.Helper()
			send(t, old, "GET /livez HTTP/1.1\r\nHost: server\r\n\r\n")
			if response := readResponse(t, old); response.StatusCode != http.StatusOK {
				t.Errorf("an open connection got %d", response.StatusCode)
			}
		}
		livez()
		s.certify("renamed")
		time.Sleep(10 * time.Second)
		if _, err := s.connect("renamed", tls.VersionTLS13); err != nil {
			t.Errorf("the new certificate is not used: %v", err)
		}
		if err := os.WriteFile(certs.CertFile(s.dir, "n1"), []byte("half a"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if _, err := s.connect("renamed", tls.VersionTLS13); err != nil {
			t.Errorf("broken files changed something: %v", err)
		}
		synctest.Wait()
		if !strings.Contains(s.log.String(), "cannot be used") {
			t.Errorf("the log has %s", s.log)
		}
		livez()
	})
}

// TestIdleClientThatDoesNotReadDelaysNobody: closing its connection must not wait until it takes
// the last message of TLS.
func TestIdleClientThatDoesNotReadDelaysNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openTLSServer(t, 1)
		for range 2 {
			began := time.Now()
			conn, err := s.connect("server", tls.VersionTLS13)
			if err != nil {
				t.Fatal(err)
			}
			send(t, conn, "GET /livez HTTP/1.1\r\nHost: server\r\n\r\n")
			readResponse(t, conn)
			if took := time.Since(began); took > 0 {
				t.Errorf("the answer took %v", took)
			}
			synctest.Wait() // the connection is idle
			s.deaf.Store(true)
		}
		time.Sleep(time.Minute) // net/http still waits for the first client
	})
}

// deafListener accepts connections. Writes to the first one block while deaf is true.
type deafListener struct {
	net.Listener
	deaf  *atomic.Bool
	first sync.Once
}

func (l *deafListener) Accept() (conn net.Conn, err error) {
	conn, err = l.Listener.Accept()
	l.first.Do(func() { conn = deafConn{conn, l.deaf} })
	return conn, err
}

type deafConn struct {
	net.Conn
	deaf *atomic.Bool
}

func (c deafConn) Write(data []byte) (int, error) {
	if c.deaf.Load() {
		time.Sleep(time.Second)
		return 0, os.ErrDeadlineExceeded
	}
	return c.Conn.Write(data)
}
