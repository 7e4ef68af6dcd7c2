package redisapi_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// TestAbandonedCommandsAreDropped: a client that times out during an election hangs up and resends its
// command. The attempts that it has left behind must not be applied as well. A client that closes
// without waiting resends nothing, so its command must be applied.
func TestAbandonedCommandsAreDropped(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	nodes, err := launch.Nodes(t.TempDir(), 2, 0, need.Tally(t), "serve", "--request-timeout", "1m")
	check(err)
	for _, n := range nodes {
		n.Command = append(n.Command, "--redis-addr", n.RedisAddr)
		check(n.Start())
		t.Cleanup(func() { check(n.Kill()) })
	}
	for _, n := range nodes {
		check(n.AwaitReady(t.Context()))
	}
	node, other := nodes[0], nodes[1]
	open := func(commands string) *client {
		c := dial(t, node.RedisAddr)
		check(c.SetDeadline(time.Now().Add(2 * time.Minute)))
		c.expect("PING", "PONG")
		_, err := io.WriteString(c.Conn, encode(commands))
		check(err)
		return c
	}
	// hangUp looks like Close to the node, but lets the test see when the node has finished.
	hangUp := func(c *client) *client {
		check(c.Conn.(*net.TCPConn).CloseWrite())
		return c
	}

	// As long as the leader stays, a client that only closes its sending side is served.
	await.True(t, "a reply for nc", func() bool { return hangUp(open("INCR nc")).reply() == "1" })

	_, err = other.Process.End(syscall.SIGKILL, time.Minute)
	check(err)
	await.True(t, "the node to lose its leader", func() bool { return isCandidate(node) })
	var abandoned []*client
	for _, commands := range []string{
		"INCR k",
		"INCREX k UBOUND 9",
		"MULTI\nINCR k\nEXEC",
		"EVAL return(redis.call('INCR',KEYS[1])) 1 k",
		"TALLY.ONCE " + newUUIDv7() + " INCR k",
		"GET k\nINCR k",
		// The increase is still unread while the first command waits.
		"GET k\n" + strings.Repeat("PING\n", 2000) + "INCR k",
	} {
		abandoned = append(abandoned, open(commands))
	}
	for range 5 {
		check(open("INCR forgotten").Close())
	}
	nc := hangUp(open("INCR nc"))
	began := time.Now()
	await.True(t, "the clients' timeout", func() bool { return time.Since(began) > 500*time.Millisecond })
	for _, c := range abandoned {
		hangUp(c)
	}
	patient := open("INCR patient")
	check(other.Start())
	patient.check(patient.reply(), "1")
	for _, c := range abandoned {
		replies, err := io.ReadAll(c.Conn)
		check(err)
		if !strings.Contains(string(replies), "-TRYAGAIN ") {
			t.Errorf("got %.200q, want TRYAGAIN in it", replies)
		}
	}
	patient.expect("EXISTS k", "0")
	nc.check(nc.reply(), "2")
	await.True(t, "the writes of the clients that did not wait", func() bool {
		_, err := io.WriteString(patient.Conn, encode("INCRBY forgotten 0"))
		check(err)
		return patient.reply() == "5"
	})
}

func isCandidate(n *launch.Node) bool {
	response, err := http.Get(n.URL() + "/metrics")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return err == nil && strings.Contains(string(text), "\ntally_cluster_candidate 1\n")
}
