package peer_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/replication/peer"
	"tally/internal/testkit/peertest"
)

// TestCallsThatNeverEndAreGivenUp: sending a byte now and then does not keep a connection and
// its memory forever.
func TestCallsThatNeverEndAreGivenUp(t *testing.T) {
	begin := string(binary.BigEndian.AppendUint32(nil, 14+peer.PayloadBytesMax)) + "\x01\x01" + strings.Repeat("\x00", 12)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n2")
		conn, err := c.Network.Host("stranger").Dial(t.Context(), peertest.Address("n2"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		hello := rawHello(rawTypeHello, rawCalls, rawBody(peertest.Hello("n9"))) + rawHello(4, rawCalls, "")
		if _, err := io.WriteString(conn, hello+begin); err != nil {
			t.Fatal(err)
		}
		if took := peertest.SendSlowly(conn); took > 20*time.Second {
			t.Errorf("the connection was open for %v", took)
		}
	})
}

// TestStrangersDoNotFillThePort: without TLS, anyone can send hellos and keep connections
// open. Nodes are still served.
func TestStrangersDoNotFillThePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const max = 40
		c := newCluster(t)
		n1 := c.open("n1", nil)
		n2 := c.open("n2", func(config *peer.Config) { config.ConnectionsMax = max })
		if _, err := n2.Call(peertest.Within(time.Second), "n1", peertest.Echo, nil); err != nil {
			t.Fatal(err)
		}
		var open atomic.Int64
		for i := range 1000 {
			conn, err := c.Network.Host("stranger").Dial(t.Context(), peertest.Address("n2"))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			open.Add(1)
			name := fmt.Sprint("stranger", i)
			if _, err := io.WriteString(conn, rawHello(rawTypeHello, rawStream, rawBody(peertest.Hello(name)))+rawHello(4, rawStream, "")); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			go func() {
				_, _ = io.Copy(io.Discard, conn)
				open.Add(-1)
			}()
			synctest.Wait()
		}
		if n := open.Load(); n > max {
			t.Errorf("%d connections are open, want at most %d", n, max)
		}
		if _, err := n1.Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); err != nil {
			t.Errorf("a node is shut out: %v", err)
		}
	})
}
