package httpapi_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/overload/connlimit"
	"tally/internal/system/certs"
	"tally/internal/system/tlsfiles"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// Streams of live queries leave net/http only on real sockets, so these tests run in real time.

type socketStream struct {
	t    *testing.T
	conn net.Conn
	body *bufio.Reader
}

// onListeners runs a scenario on a real port, with and without TLS.
func onListeners(t *testing.T, connectionsMax int, scenario func(t *testing.T, a *api, p port), adjust ...func(*httpapi.Config)) {
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			leavesNothing(t)
			a := newAPI(t, adjust...)
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			config := httpapi.ServerConfig{Handler: a.handler, Listener: listener, Budget: connlimit.NewBudget(connectionsMax)}
			if dir := t.TempDir(); scheme == "https" {
				if err := certs.Make(dir, []string{"n1"}, []string{"server"}); err != nil {
					t.Fatal(err)
				}
				if config.TLS, err = tlsfiles.Open(tlsfiles.Files{Cert: certs.CertFile(dir, "n1"), Key: certs.KeyFile(dir, "n1")}, nil, hclog.NewNullLogger()); err != nil {
					t.Fatal(err)
				}
			}
			server := httpapi.Open(config)
			t.Cleanup(func() { _ = server.Close() })
			scenario(t, a, port{t, "ws://server/v1/socket", func() (net.Conn, error) {
				conn, err := net.Dial("tcp", listener.Addr().String())
				if err != nil {
					return nil, err
				}
				_ = conn.(*net.TCPConn).SetReadBuffer(64 << 10)
				_ = conn.SetDeadline(time.Now().Add(2 * time.Minute))
				if scheme == "https" {
					conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
				}
				t.Cleanup(func() { _ = conn.Close() })
				return conn, nil
			}})
		})
	}
}

// onSockets is onListeners for streams. open starts the stream of the group g.
func onSockets(t *testing.T, connectionsMax int, scenario func(t *testing.T, a *api, open func() *socketStream), adjust ...func(*httpapi.Config)) {
	onListeners(t, connectionsMax, func(t *testing.T, a *api, p port) {
		scenario(t, a, func() *socketStream {
			conn, err := p.dial()
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprint(conn, "GET /v1/groups/g/counters HTTP/1.1\r\nHost: server\r\nAccept: text/event-stream\r\nOrigin: https://example.org\r\n\r\n")
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				return nil
			}
			if h := response.Header; response.StatusCode != 200 || h.Get("Content-Type") != "text/event-stream" || h.Get("Vary") != "Origin" || h.Get("X-Request-Id") == "" {
				t.Fatalf("got %v", response)
			}
			if len(response.TransferEncoding) != 1 { // without chunks, Python's requests waits for 512 bytes
				t.Fatalf("the stream is not chunked: %v", response)
			}
			return &socketStream{t, conn, bufio.NewReader(response.Body)}
		})
	}, adjust...)
}

// until reads until a line has the text, and returns how many messages with data it has read.
func (s *socketStream) until(text string) (messages int) {
	s.t.Helper()
	for {
		line, err := s.body.ReadString('\n')
		if err != nil || len(line) > 1 && !strings.Contains("data event retry", strings.Split(line, ":")[0]) {
			s.t.Fatalf("got %.100q and %v, want %s", line, err, text)
		}
		if strings.HasPrefix(line, `data: {"`) {
			messages++
		}
		if strings.Contains(line, text) {
			return messages
		}
	}
}

func (s *socketStream) wantEnd() {
	s.t.Helper()
	if _, err := io.Copy(io.Discard, s.body); err != nil {
		s.t.Errorf("the stream ended with %v", err)
	}
}

const openStreams = `tally_http_watches_open{form="stream"}`

func TestStreamsOnSocketsKeepNoGoroutines(t *testing.T) {
	need.Slow(t)
	onSockets(t, 0, func(t *testing.T, a *api, open func() *socketStream) {
		before := runtime.NumGoroutine()
		var streams []*socketStream
		for range 100 {
			streams = append(streams, open())
		}
		await.True(t, "the goroutines of the requests have ended", func() bool { return runtime.NumGoroutine() < before+20 })
		a.do("PUT", "/v1/groups/g/counters/n", `{"value":5}`).ok()
		for _, s := range streams {
			s.until(`"counters":{"n":5}`)
		}
		for _, s := range streams[1:] {
			_ = s.conn.Close()
		}
		await.True(t, "the node has noticed the closed connections", func() bool { return metricOf(a, openStreams) == 1 })
		a.hub.Close()
		if streams[0].wantEnd(); metricOf(a, "tally_live_queries") != 0 {
			t.Error("a query is left")
		}
	})
}

func TestStreamsOnSocketsCountAsConnections(t *testing.T) {
	onSockets(t, 2, func(t *testing.T, a *api, open func() *socketStream) {
		first, second := open(), open()
		if open() != nil {
			t.Fatal("a third connection was accepted")
		}
		_ = first.conn.Close()
		await.True(t, "the connection is free", func() bool { return metricOf(a, openStreams) == 1 })
		third := open()
		a.do("PUT", "/v1/groups/g/counters/n", `{"value":5}`).ok()
		second.until(`"n":5`)
		third.until(`"n":5`)
	})
}

func TestSlowClientGetsFewerMessages(t *testing.T) {
	onSockets(t, 0, func(t *testing.T, a *api, open func() *socketStream) {
		slow, fast := open(), open()
		a.backend.enlarge()
		const changes = 4
		for i := range changes {
			a.backend.give("g", map[string]int64{"n": int64(i)})
			fast.until(fmt.Sprintf(`"n":%d`, i))
		}
		if got := slow.until(fmt.Sprintf(`"n":%d`, changes-1)); got > 3 {
			t.Errorf("the slow client got %d messages, want the first, one that did not fit, and the last", got)
		}
	})
}

// Checking a token again can wait for its provider. Other streams must not wait, too.
func TestStreamsOnSocketsAuthenticateApart(t *testing.T) {
	var waiting atomic.Pointer[chan struct{}] // the next check waits for it, and then fails
	authenticate := func(c *httpapi.Config) {
		c.Authenticate = func(header http.Header) (identity.Principal, error) {
			if wait := waiting.Swap(nil); wait != nil {
				<-*wait
				return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "no key")
			}
			return identity.None(header)
		}
	}
	onSockets(t, 0, func(t *testing.T, a *api, open func() *socketStream) {
		first, provider := open(), make(chan struct{})
		answer := sync.OnceFunc(func() { close(provider) })
		defer answer()
		waiting.Store(&provider)
		a.service.KeysChanged()
		await.True(t, "the check has begun", func() bool { return waiting.Load() == nil })
		second := open()
		a.do("PUT", "/v1/groups/g/counters/n", `{"value":5}`).ok()
		second.until(`"n":5`)
		answer()
		first.until("event: expired")
	}, authenticate)
}

func TestStreamOnASocketEndsWithItsToken(t *testing.T) {
	expiring := func(c *httpapi.Config) {
		c.Authenticate = func(http.Header) (identity.Principal, error) {
			return identity.Principal{User: "ann", Role: identity.RoleUser, Expires: time.Now().Add(300 * time.Millisecond)}, nil
		}
	}
	onSockets(t, 0, func(_ *testing.T, _ *api, open func() *socketStream) {
		s := open()
		s.until("event: expired")
		s.wantEnd()
	}, expiring)
}
