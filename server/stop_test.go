package server_test

import (
	"bufio"
	"io"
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

func TestDrainingNodeClosesConnections(t *testing.T) {
	const (
		increase = "POST /v1/groups/g/counters/n/increase HTTP/1.1"
		socket   = "GET /v1/socket HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
			"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=="
	)
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		want := func(request string, status int, closes bool) {
			t.Helper()
			conn, err := c.Network().Host("client").Dial(t.Context(), "n1:8101")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_, _ = io.WriteString(conn, request+"\r\nHost: localhost\r\n\r\n") // the read reports a failure
			got, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || got.StatusCode != status || got.Close != closes {
				t.Errorf("%s: got %+v, %v", request, got, err)
			}
		}
		node := c.WaitLeader().Process()
		want(increase, http.StatusOK, false)

		node.AnnounceStop()
		want(increase, http.StatusOK, true)
		want(increase+"\r\nConnection: Upgrade\r\nUpgrade: h2c", http.StatusOK, true) // as Java's HttpClient
		want("GET /v1/groups/g/counters/none HTTP/1.1", http.StatusNotFound, true)
		want("GET /v1/groups/g/watch?after=now&wait=1s HTTP/1.1", http.StatusOK, true)
		want(socket, http.StatusSwitchingProtocols, false)
	})
}
