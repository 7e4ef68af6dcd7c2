package httpapi_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/overload/connlimit"
	"tally/internal/testkit/pipenet"
)

// openServer serves a new API on a free port until the test ends. No goroutine may be
// left then.
func openServer(t *testing.T) (*httpapi.Server, *api) {
	t.Helper()
	leavesNothing(t)
	a := newAPI(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := httpapi.Open(httpapi.ServerConfig{Handler: a.handler, Listener: listener})
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	return server, a
}

// leavesNothing fails the test if a goroutine is left after the cleanup functions that
// are registered later.
func leavesNothing(t *testing.T) {
	t.Cleanup(func() {
		// net/http waits half a second before it closes connections with an unread
		// request.
		goleak.VerifyNone(t, goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"))
	})
}

func TestServerAnswersAndStops(t *testing.T) {
	server, _ := openServer(t)
	client := &http.Client{Transport: &http.Transport{}}
	url := "http://" + server.Addr().String()
	for _, path := range []string{"/v1/groups/a%2Fb/counters/c%252Fd/increase", "/v1/groups/g/counters/%2E%2E/increase"} {
		response, err := client.Post(url+path, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != 200 || response.ContentLength != int64(len(body)) || !strings.HasSuffix(string(body), "}\n") {
			t.Errorf("%d %s %v", response.StatusCode, body, err)
		}
	}
	client.CloseIdleConnections()
	if err := server.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	<-server.Done()
	if err := server.Err(); err != nil {
		t.Error(err)
	}
	if _, err := net.Dial("tcp", server.Addr().String()); err == nil {
		t.Error("still listening")
	}
}

// TestShutdownWaitsForCalls: a request that the backend is working on gets its reply.
func TestShutdownWaitsForCalls(t *testing.T) {
	server, a := openServer(t)
	arrived, release := make(chan struct{}), make(chan struct{})
	a.backend.fail = func(context.Context) error {
		close(arrived)
		<-release
		return counter.Errorf(counter.ShuttingDown, "ask another node")
	}
	connection := dial(t, server)
	defer connection.Close()
	send(t, connection, "GET /v1/cluster HTTP/1.1\r\nHost: h\r\n\r\n")
	<-arrived
	stopped := make(chan error)
	go func() { stopped <- server.Shutdown(context.Background()) }()
	<-server.Done() // no new connections, but the request is still in progress
	close(release)
	response := readResponse(t, connection)
	if response.StatusCode != 503 || response.Header.Get("Retry-After") != "1" {
		t.Errorf("%+v", response)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

// TestShutdownIsBounded: a request that takes too long is cut off when the context
// ends.
func TestShutdownIsBounded(t *testing.T) {
	server, a := openServer(t)
	arrived := make(chan struct{})
	a.backend.fail = func(ctx context.Context) error {
		close(arrived)
		<-ctx.Done() // ends when the connection is closed
		return counter.Errorf(counter.NoLeader, "too late")
	}
	connection := dial(t, server)
	defer connection.Close()
	send(t, connection, "GET /v1/cluster HTTP/1.1\r\nHost: h\r\n\r\n")
	<-arrived
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := server.Shutdown(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// TestShutdownDoesNotWaitForSilentConnections: clients open connections in advance that
// they never use.
func TestShutdownDoesNotWaitForSilentConnections(t *testing.T) {
	server, _ := openServer(t)
	silent, used := dial(t, server), dial(t, server)
	defer silent.Close()
	defer used.Close()
	send(t, used, "GET /livez HTTP/1.1\r\nHost: h\r\n\r\n")
	readResponse(t, used) // so the silent connection, which is older, has been accepted
	began := time.Now()
	if err := server.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	if took := time.Since(began); took > 2*time.Second {
		t.Errorf("stopping took %v", took)
	}
}

// A client may take longer to send a body than a shutdown may take, even without a token. A request
// that the backend is working on still gets its reply.
func TestShutdownDoesNotWaitForUnfinishedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveStreams(t, withTokens(t))
		s.backend.fail = func(context.Context) error {
			time.Sleep(2 * time.Second)
			return nil
		}
		token := "Authorization: " + restricted(t, nil, nil) + "\r\n"
		var last net.Conn
		for _, request := range []string{
			"POST /v1/batch HTTP/1.1\r\nHost: h\r\nContent-Length: 1000\r\n\r\n{",
			"POST /v1/batch HTTP/1.1\r\nHost: h\r\n" + token + "Content-Length: 1000\r\n\r\n{",
			"GET /v1/groups/g/counters HTTP/1.1\r\nHost: h\r\n" + token + "\r\n",
		} {
			conn, err := s.network.Host("client").Dial(t.Context(), "server:80")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			send(t, conn, request)
			last = conn
		}
		synctest.Wait()
		began := time.Now()
		if err := s.server.Shutdown(t.Context()); err != nil || time.Since(began) > 3*time.Second {
			t.Errorf("shutdown took %v: %v", time.Since(began), err)
		}
		if response := readResponse(t, last); response.StatusCode != 200 {
			t.Errorf("the request in progress got %d", response.StatusCode)
		}
	})
}

// In a crowd, some response is being written at any moment of a shutdown.
func TestShutdownLetsAUserReadALateResponse(t *testing.T) {
	for _, ready := range []time.Duration{499 * time.Millisecond, 999 * time.Millisecond, 1499 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			conn, stopped := shutdownDuringAReadOfAUser(t, ready)
			time.Sleep(ready + 400*time.Millisecond)
			receiveReply(t, bufio.NewReader(conn)).ok()
			if err := <-stopped; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestShutdownDoesNotWaitForAUserWhoIgnoresALateResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, stopped := shutdownDuringAReadOfAUser(t, 1200*time.Millisecond)
		if err := <-stopped; err != nil || time.Since(began) > 3*time.Second {
			t.Errorf("shutdown took %v: %v", time.Since(began), err)
		}
	})
}

// shutdownDuringAReadOfAUser returns a connection without buffers, whose response is ready after a time.
func shutdownDuringAReadOfAUser(t *testing.T, ready time.Duration) (net.Conn, <-chan error) {
	a := newAPI(t, func(c *httpapi.Config) {
		c.Authenticate = func(http.Header) (identity.Principal, error) {
			return identity.Principal{User: "ann", Role: identity.RoleUser, Limited: true}, nil
		}
	})
	a.backend.fail = func(context.Context) error {
		time.Sleep(ready)
		return nil
	}
	listener := &pipes{accepted: make(chan net.Conn), closed: make(chan struct{})}
	server := httpapi.Open(httpapi.ServerConfig{Handler: a.handler, Listener: listener})
	client, node := net.Pipe()
	listener.accepted <- node
	send(t, client, "GET /v1/groups/g/counters HTTP/1.1\r\nHost: h\r\n\r\n")
	synctest.Wait()
	stopped := make(chan error, 1)
	go func() { stopped <- server.Shutdown(t.Context()) }()
	return client, stopped
}

// TestNewClientsAreAnsweredWhereIdleOnesFillTheServer: idle connections are closed for
// new ones. One with a request in progress stays.
func TestNewClientsAreAnsweredWhereIdleOnesFillTheServer(t *testing.T) {
	leavesNothing(t)
	a := newAPI(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	const max = 5
	server := httpapi.Open(httpapi.ServerConfig{Handler: a.handler, Listener: listener, Budget: connlimit.NewBudget(max)})
	defer func() { _ = server.Close() }()
	arrived, release := make(chan struct{}), make(chan struct{})
	a.backend.fail = func(context.Context) error {
		close(arrived)
		<-release
		return counter.Errorf(counter.ShuttingDown, "ask another node")
	}
	busy := dial(t, server)
	defer busy.Close()
	send(t, busy, "GET /v1/cluster HTTP/1.1\r\nHost: h\r\n\r\n")
	<-arrived

	var idle []net.Conn
	for range 3 * max {
		silent, used := dial(t, server), dial(t, server)
		defer silent.Close()
		defer used.Close()
		send(t, used, "GET /livez HTTP/1.1\r\nHost: h\r\n\r\n")
		if response := readResponse(t, used); response.StatusCode != 200 {
			t.Fatalf("a new client is answered %d", response.StatusCode)
		}
		idle = append(idle, silent, used)
	}
	ended := make(chan error, len(idle))
	for _, conn := range idle {
		go func() {
			_, err := conn.Read(make([]byte, 1))
			ended <- err
		}()
	}
	for range len(idle) - (max - 1) { // one is busy
		if err := <-ended; errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("more than %d connections are open", max)
			break
		}
	}
	close(release)
	if response := readResponse(t, busy); response.StatusCode != 503 {
		t.Errorf("the request in progress got %d", response.StatusCode)
	}
}

// TestUnfinishedRequestsDoNotFillThePort: requests that do not end, of strangers and of users, are no
// reason to refuse new clients. A request that the backend is working on stays.
func TestUnfinishedRequestsDoNotFillThePort(t *testing.T) {
	leavesNothing(t)
	arrived, release := make(chan struct{}), make(chan struct{})
	a := newAPI(t, withTokens(t))
	a.backend.fail = func(context.Context) error {
		close(arrived)
		<-release
		return counter.Errorf(counter.ShuttingDown, "ask another node")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	const max = 5
	server := httpapi.Open(httpapi.ServerConfig{Handler: a.handler, Listener: listener, Budget: connlimit.NewBudget(max)})
	defer func() { _ = server.Close() }()
	busy := dial(t, server)
	defer busy.Close()
	token := "Authorization: " + restricted(t, nil, nil) + "\r\n"
	send(t, busy, "GET /v1/groups/g/counters HTTP/1.1\r\nHost: h\r\n"+token+"\r\n")
	<-arrived
	for i := range 4 * max {
		unfinished := dial(t, server)
		defer unfinished.Close()
		send(t, unfinished, "POST /v1/batch HTTP/1.1\r\nHost: h\r\n"+[]string{"", token}[i%2]+"Content-Length: 1000\r\n\r\n{")
		client := dial(t, server)
		defer client.Close()
		send(t, client, "GET /livez HTTP/1.1\r\nHost: h\r\n\r\n")
		if response := readResponse(t, client); response.StatusCode != 200 {
			t.Fatalf("a new client is answered %d", response.StatusCode)
		}
	}
	close(release)
	if response := readResponse(t, busy); response.StatusCode != 503 {
		t.Errorf("the request in progress got %d", response.StatusCode)
	}
}

// A user cannot keep connections busy with refused calls, or by not reading the replies.
func TestOneUserDoesNotFillThePort(t *testing.T) {
	for _, test := range []struct {
		name, target string
		refusal      error
	}{
		{"refused calls", "/v1/groups/g/counters", counter.Errorf(counter.RateLimited, "too many calls")},
		{"unread counters", "/v1/groups/g/counters", nil},
		{"unread events", "/v1/groups/g/watch", nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				defer time.Sleep(counter.RefusalDelay) // until the last handler has returned
				a := newAPI(t)
				a.backend.fail = func(context.Context) error { return test.refusal }
				network := pipenet.New()
				listener, err := network.Host("server").Listen("server:80")
				if err != nil {
					t.Fatal(err)
				}
				server := httpapi.Open(httpapi.ServerConfig{Handler: a.handler, Listener: listener, Budget: connlimit.NewBudget(1)})
				defer func() { _ = server.Close() }()
				connect := func(requests string) net.Conn {
					conn, err := network.Host("client").Dial(t.Context(), "server:80")
					if err != nil {
						t.Fatal(err)
					}
					send(t, conn, requests)
					return conn
				}
				// The replies do not fit into the buffer of the network.
				user := connect(strings.Repeat("GET "+test.target+" HTTP/1.1\r\nHost: h\r\nX-Tally-User: ann\r\n\r\n", 5000))
				defer user.Close()
				for sent := int64(-1); sent != network.Traffic("server", "client").Written; {
					sent = network.Traffic("server", "client").Written
					time.Sleep(2 * httpapi.DefaultWatchInterval)
				}
				client := connect("GET /livez HTTP/1.1\r\nHost: h\r\n\r\n")
				defer client.Close()
				if response := readResponse(t, client); response.StatusCode != 200 {
					t.Errorf("a new client is answered %d", response.StatusCode)
				}
			})
		})
	}
}

// Requests for the metrics need no token, and keep their headers in memory while they wait for their
// turn. Only the limit of connections bounds their number.
func TestEvictedScrapesDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var scrapes atomic.Int64
		finish := make(chan struct{})
		a := newAPI(t, func(config *httpapi.Config) {
			config.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "slow"}, func() float64 {
				scrapes.Add(1)
				<-finish
				return 0
			}))
		})
		network := pipenet.New()
		listener, err := network.Host("server").Listen("server:80")
		if err != nil {
			t.Fatal(err)
		}
		server := httpapi.Open(httpapi.ServerConfig{Handler: a.handler, Listener: listener, Budget: connlimit.NewBudget(1)})
		defer func() { _ = server.Close() }()
		for range 10 {
			conn, err := network.Host("client").Dial(t.Context(), "server:80")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			send(t, conn, "GET /metrics HTTP/1.1\r\nHost: h\r\n\r\n")
			synctest.Wait()
		}
		close(finish)
		synctest.Wait()
		if got := scrapes.Load(); got != 2 {
			t.Errorf("%d requests were served; want the first and the last", got)
		}
	})
}

// TestRefusedBodiesAreNotWaitedFor: the error for a long body comes before the body is
// sent.
func TestRefusedBodiesAreNotWaitedFor(t *testing.T) {
	server, _ := openServer(t)
	connection := dial(t, server)
	defer connection.Close()
	send(t, connection, "PUT /v1/groups/g/counters HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\nContent-Length: 1000000\r\n\r\n")
	if response := readResponse(t, connection); response.StatusCode != 413 {
		t.Errorf("got %d", response.StatusCode)
	}
}

func TestLongHeadersAreRefused(t *testing.T) {
	server, _ := openServer(t)
	connection := dial(t, server)
	defer connection.Close()
	send(t, connection, "GET / HTTP/1.1\r\nHost: h\r\nX: "+strings.Repeat("x", 40<<10)+"\r\n\r\n")
	if response := readResponse(t, connection); response.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("got %d", response.StatusCode)
	}
}

// TestServerSaysWhyItFailed: the server ends if its listener fails.
func TestServerSaysWhyItFailed(t *testing.T) {
	leavesNothing(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := httpapi.Open(httpapi.ServerConfig{Handler: newAPI(t).handler, Listener: listener})
	listener.Close()
	<-server.Done()
	if err := server.Err(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v", err)
	}
	if err := server.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
}

func dial(t *testing.T, server *httpapi.Server) net.Conn {
	t.Helper()
	connection, err := net.Dial("tcp", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if err := connection.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return connection
}

func send(t *testing.T, connection net.Conn, request string) {
	t.Helper()
	if _, err := io.WriteString(connection, request); err != nil {
		t.Fatal(err)
	}
}

func readResponse(t *testing.T, connection net.Conn) *http.Response {
	t.Helper()
	response, err := http.ReadResponse(bufio.NewReader(connection), nil)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	return response
}
