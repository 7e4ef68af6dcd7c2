package peer_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/replication/peer"
	"tally/internal/testkit/peertest"
)

const methodNever peer.Method = 2 // no reply

// cluster has ports that also serve calls without a reply, and streams.
type cluster struct {
	*peertest.Cluster
	t *testing.T
	// streamed is the number of bytes that reached the handlers of streams.
	streamed atomic.Int64
	hellos   sync.Map // the last hello by [2]string{receiver, sender}
}

func newCluster(t *testing.T, ids ...string) *cluster {
	c := &cluster{t: t, Cluster: peertest.New(t)}
	for _, id := range ids {
		c.open(id, nil)
	}
	return c
}

// received returns the last hello of another node that a port has received.
func (c *cluster) received(id, other string) (peer.Hello, bool) {
	hello, ok := c.hellos.Load([2]string{id, other})
	if !ok {
		return peer.Hello{}, false
	}
	return hello.(peer.Hello), true
}

// open opens a port. change may alter its configuration.
func (c *cluster) open(id string, change func(*peer.Config)) *peer.Port {
	c.t.Helper()
	config := c.Config(id)
	config.OnHello = func(h peer.Hello) { c.hellos.Store([2]string{id, h.NodeID}, h) }
	if change != nil {
		change(&config)
	}
	return c.Open(id, config, func(port *peer.Port) {
		port.Handle(methodNever, func(*peer.Call) {})
		port.HandleStreams(rawStream, "stream", func(conn net.Conn, _ peer.Hello) error {
			n, err := io.Copy(conn, conn) // an echo
			c.streamed.Add(n)
			return err
		})
	})
}

func TestCallReturnsTheReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1", "n2")
		for i := range 3 {
			want := fmt.Sprint("payload ", i)
			got, err := c.Ports["n1"].Call(peertest.Within(time.Second), "n2", peertest.Echo, []byte(want))
			if err != nil || string(got) != want {
				t.Fatalf("reply %q, error %v", got, err)
			}
		}
		if hello, ok := c.received("n2", "n1"); !ok || hello != peertest.Hello("n1") {
			t.Errorf("n2 knows %+v of n1", hello)
		}
		if hello, ok := c.received("n1", "n2"); !ok || hello != peertest.Hello("n2") {
			t.Errorf("n1 knows %+v of n2", hello)
		}
	})
}

func TestCallAddrTellsWhoAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1", "n2")
		reply, from, err := c.Ports["n1"].CallAddr(peertest.Within(time.Second), peertest.Address("n2"), peertest.Echo, []byte("hi"))
		if err != nil || string(reply) != "hi" || from != peertest.Hello("n2") {
			t.Fatalf("reply %q from %+v, error %v", reply, from, err)
		}
	})
}

func TestUnknownMethodIsDefinite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1", "n2")
		_, err := c.Ports["n1"].Call(peertest.Within(time.Second), "n2", 77, nil)
		if !errors.Is(err, peer.ErrUnknownMethod) || !peer.Definite(err) {
			t.Fatalf("error %v", err)
		}
	})
}
