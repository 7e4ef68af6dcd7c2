package server_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

// An EventSource reconnects after a refused connection, but never after a reply of 503. So the HTTP
// port must close when the watches end, even if Redis clients delay the stop.
func TestRedisClientsDoNotKeepTheHTTPPortOpen(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) { c.RedisAddr = "n1:6381" }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		host := c.Network().Host("client")
		redis, err := host.Dial(t.Context(), "n1:6381")
		if err != nil {
			t.Fatal(err)
		}
		defer redis.Close()
		pipeline := strings.Repeat("*1\r\n$4\r\nINFO\r\n", 50_000)
		go func() { _, _ = io.WriteString(redis, pipeline) }() // nobody reads the replies
		time.Sleep(time.Second)

		stopped := make(chan error, 1)
		go func() { stopped <- c.Node("n1").Close() }()
		synctest.Wait()
		if conn, err := host.Dial(t.Context(), "n1:8101"); err == nil {
			_ = conn.Close()
			t.Error("the HTTP port is still open")
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}

const increaseRequest = "POST /v1/groups/g/counters/n/increase HTTP/1.1"

// pooledConnection returns a connection that has served a request, and was kept open.
func pooledConnection(t *testing.T, c *clustertest.Cluster) net.Conn {
	t.Helper()
	conn, err := c.Network().Host("client").Dial(t.Context(), "n1:8101")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if responseCloses(t, conn, increaseRequest, http.StatusOK) {
		t.Fatal("the first response closes the connection")
	}
	return conn
}

func responseCloses(t *testing.T, conn net.Conn, request string, status int) bool {
	t.Helper()
	_, _ = io.WriteString(conn, request+"\r\nHost: localhost\r\n\r\n") // the read reports a failure
	got, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || got.StatusCode != status {
		t.Fatalf("%s: got %+v, %v", request, got, err)
	}
	defer got.Body.Close()
	return got.Close
}

func TestDrainingNodeClosesOldConnections(t *testing.T) {
	const socket = "GET /v1/socket HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=="
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		want := func(age time.Duration, request string, status int, closes bool) {
			t.Helper()
			conn := pooledConnection(t, c)
			time.Sleep(age)
			if got := responseCloses(t, conn, request, status); got != closes {
				t.Errorf("%s after %v: closes is %v", request, age, got)
			}
		}
		node := c.WaitLeader().Process()
		want(time.Minute, increaseRequest, http.StatusOK, false)

		node.AnnounceStop()
		want(time.Second/2, increaseRequest, http.StatusOK, false)
		want(time.Second, increaseRequest, http.StatusOK, true)
		want(time.Second, increaseRequest+"\r\nConnection: Upgrade\r\nUpgrade: h2c", http.StatusOK, true) // as Java's HttpClient
		want(time.Second, "GET /v1/groups/g/counters/none HTTP/1.1", http.StatusNotFound, true)
		want(time.Second, "GET /v1/groups/g/watch?after=now&wait=1s HTTP/1.1", http.StatusOK, true)
		want(time.Second, socket, http.StatusSwitchingProtocols, false)
	})
}

// A load balancer may notice only shortly before the stop that the node is not ready.
func TestLastConnectionsMoveBeforeTheStop(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) { c.DrainTime = 2 * time.Second }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitLeader().Process().AnnounceStop()
		time.Sleep(1500 * time.Millisecond)
		conn := pooledConnection(t, c)
		time.Sleep(300 * time.Millisecond)
		if !responseCloses(t, conn, increaseRequest, http.StatusOK) {
			t.Error("the connection stays open until the stop")
		}
	})
}

func TestCutOffNodeClosesOldConnections(t *testing.T) {
	const staleRead = "GET /v1/groups/g/counters?consistency=stale HTTP/1.1"
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		during, after := pooledConnection(t, c), pooledConnection(t, c)
		c.Isolate(c.Node("n1"))
		time.Sleep(10 * time.Second)
		if !responseCloses(t, during, staleRead, http.StatusOK) {
			t.Error("a node that is cut off keeps the connection")
		}
		c.Heal()
		c.WaitAgree()
		time.Sleep(5 * time.Second)
		if responseCloses(t, after, staleRead, http.StatusOK) {
			t.Error("a node that has returned closes the connection")
		}
	})
}
