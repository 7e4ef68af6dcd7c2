package examples

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"tally/internal/launch"
	"tally/internal/system/certs"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
)

// A replyLoser is a proxy that breaks a connection after a command was applied, and before its reply.
type replyLoser struct {
	armed atomic.Bool // the next increase loses its reply
}

// front makes a node advertise the proxy. The TLS configurations are nil for plain connections.
func (p *replyLoser) front(t *testing.T, n *launch.Node, server, client *tls.Config) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	n.Command = append(n.Command, "--advertise-redis-addr", listener.Addr().String())
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			far, err := net.Dial("tcp", n.RedisAddr)
			if err != nil {
				_ = near.Close()
				continue
			}
			if server != nil {
				near, far = tls.Server(near, server), tls.Client(far, client)
			}
			go p.relay(near, far)
		}
	}()
}

func (p *replyLoser) relay(near, far net.Conn) {
	var doomed atomic.Bool
	pass := func(to, from net.Conn, accepts func([]byte) bool) {
		defer to.Close()
		defer from.Close()
		buffer := make([]byte, 4096)
		for n, err := from.Read(buffer); err == nil && accepts(buffer[:n]); n, err = from.Read(buffer) {
			_, _ = to.Write(buffer[:n]) // the next read fails too
		}
	}
	go pass(far, near, func(request []byte) bool {
		if bytes.Contains(bytes.ToUpper(request), []byte("\nINCR")) && p.armed.CompareAndSwap(true, false) {
			doomed.Store(true)
		}
		return true
	})
	pass(near, far, func(reply []byte) bool { return !doomed.Load() || !bytes.Contains(reply, []byte(":")) })
}

// loseReply makes one increase whose reply is lost, and returns how often it was counted. It checks that
// the client then works again. increase returns the new value, or 0 after an error.
func (p *replyLoser) loseReply(t *testing.T, increase func() int64) (counted int64) {
	var before, after int64
	await.True(t, "the first increase", func() bool { before = increase(); return before > 0 })
	p.armed.Store(true)
	increase()
	await.True(t, "the client to recover", func() bool { after = increase(); return after > 0 })
	return after - before - 1
}

// wantNoResending checks that only the clients with the guide's settings count a call once.
func wantNoResending(ctx context.Context, t *testing.T, kinds, tuned []string) {
	var proxy replyLoser
	c := openSecureCluster(ctx, t, func(c *secureCluster, n *launch.Node) {
		certificate, err := tls.LoadX509KeyPair(certs.CertFile(c.dir, n.ID), certs.KeyFile(c.dir, n.ID))
		c.check(err)
		proxy.front(t, n, &tls.Config{Certificates: []tls.Certificate{certificate}}, &tls.Config{RootCAs: c.tls.RootCAs, ServerName: "127.0.0.1"})
	})
	c.leader(ctx)
	var addrs []string
	for _, n := range c.nodes {
		addrs = append(addrs, n.RedisAddr)
	}
	for _, kind := range kinds {
		send := c.connect(ctx, t, kind, addrs)
		counted := proxy.loseReply(t, func() int64 { return append(send(ctx, kind), 0)[0] })
		if (counted == 1) != slices.Contains(tuned, kind) {
			t.Errorf("%s: a call whose reply was lost counted %d times", kind, counted)
		}
	}
}

func TestPredisDoesNotResend(t *testing.T) {
	need.Program(t, "php")
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	var proxy replyLoser
	c := newCluster(ctx, t)
	arguments := []string{"testdata/predis.php"}
	for _, n := range c.nodes {
		proxy.front(t, n, nil, nil)
		c.check(n.Start())
		arguments = append(arguments, n.RedisAddr)
	}
	for _, n := range c.nodes {
		c.check(n.AwaitReady(ctx))
	}
	php := recipetest.Start(ctx, t, "php", arguments...)
	counted := proxy.loseReply(t, func() int64 {
		value, _ := strconv.ParseInt(php("hits"), 10, 64) // 0 for an error
		return value
	})
	if counted != 1 {
		t.Errorf("a call whose reply was lost counted %d times", counted)
	}
}
