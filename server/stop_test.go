package server_test

import (
	"io"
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
