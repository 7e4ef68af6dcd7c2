package peer_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/replication/peer"
	"tally/internal/testkit/metrictest"
	"tally/internal/testkit/peertest"
)

// rawHello returns a message in the layout of hello.go.
func rawHello(typ, kind byte, body string) string {
	data := append([]byte("TLYp"), typ, kind)
	data = binary.BigEndian.AppendUint16(data, uint16(len(body)))
	data = append(data, body...)
	return string(binary.BigEndian.AppendUint32(data, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))))
}

func rawBody(h peer.Hello) string {
	var body []byte
	for _, s := range []string{h.NodeID, h.Incarnation, h.StartID, h.ClusterID, h.PeerAddr, h.HTTPURL} {
		body = append(binary.BigEndian.AppendUint16(body, uint16(len(s))), s...)
	}
	body = append(body, h.HighestLevel)
	for _, number := range []uint64{h.Starts, h.Term, h.Index} {
		body = binary.BigEndian.AppendUint64(body, number)
	}
	return string(body)
}

const (
	rawCalls        = 2
	rawStream       = 9 // of a kind that the test serves
	rawTypeHello    = 1
	rawTypeAccepted = 2
	rawTypeRefused  = 3
)

// aHeartbeat is the beginning of a message of the Raft library.
const aHeartbeat = "\x00\x8bRPCHeader"

func TestStrangersGetNoFurtherThanTheHello(t *testing.T) {
	whole := rawHello(rawTypeHello, rawStream, rawBody(peertest.Hello("n9")))
	otherCluster := peertest.Hello("n9")
	otherCluster.ClusterID = "c2"
	for _, test := range []struct {
		name   string
		send   string
		reason string // of the refusal in the answer; empty: there is no answer
		class  string // in metrics
	}{
		{"nothing at all", "", "", "incomplete"},
		{"an HTTP request", "GET /v1/cluster HTTP/1.1\r\nHost: n2:9101\r\n\r\n", "", "garbage"},
		{"a Raft message", aHeartbeat + strings.Repeat("\x00", 64), "", "garbage"},
		{"half a hello", whole[:len(whole)/2], "", "incomplete"},
		{"a hello with one bit changed", strings.Replace(whole, "n9", "n8", 1), "", "garbage"},
		{"a hello that says it is too large", "TLYp\x01\x01\xff\xff", "", "garbage"},
		{"a hello that is cut inside", rawHello(rawTypeHello, rawStream, rawBody(peertest.Hello("n9"))[:10]), "", "garbage"},
		{"a confirmation first", rawHello(4, rawStream, ""), "", "garbage"},
		{"a stream of an unknown kind", rawHello(rawTypeHello, 77, rawBody(peertest.Hello("n9"))), "kind 77", "kind"},
		{"a hello without a node ID", rawHello(rawTypeHello, rawStream, rawBody(peer.Hello{})), "no node ID", "node_id"},
		{"another cluster", rawHello(rawTypeHello, rawStream, rawBody(otherCluster)), "belongs to cluster c1", "cluster"},
		{"a refused node", rawHello(rawTypeHello, rawStream, rawBody(peertest.Hello("banned"))), "banned: remove it", "admit"},
		{"a hello and a Raft message at once", whole + aHeartbeat, "accepted", "garbage"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				registry := prometheus.NewRegistry()
				c.open("n2", func(config *peer.Config) {
					config.Registerer = registry
					config.Admit = func(h peer.Hello) error {
						if h.NodeID == "banned" {
							return errors.New("banned: remove it and join under a new ID")
						}
						return nil
					}
				})
				conn, err := c.Network.Host("stranger").Dial(t.Context(), peertest.Address("n2"))
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				if _, err := io.WriteString(conn, test.send); err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				reply, err := io.ReadAll(conn)
				if time.Since(start) > 6*time.Second || isTimeout(err) {
					t.Errorf("the connection is still open after %v: %v", time.Since(start), err)
				}
				checkReply(t, string(reply), test.reason)
				synctest.Wait()
				if n := c.streamed.Load(); n != 0 {
					t.Errorf("%d bytes reached the handler", n)
				}
				if _, ok := c.received("n2", "n9"); ok {
					t.Error("the port remembers a node it did not accept")
				}
				if got := metrictest.Value(t, registry, "tally_peer_handshakes_refused_total", "in", test.class); got != 1 {
					t.Errorf("%v refused for %s, want 1", got, test.class)
				}
			})
		})
	}
}

func checkReply(t *testing.T, reply, reason string) {
	t.Helper()
	switch {
	case reason == "":
		if reply != "" {
			t.Errorf("reply %q, want none", reply)
		}
	case reason == "accepted":
		if len(reply) < 8 || reply[4] != rawTypeAccepted {
			t.Errorf("reply %q, want a hello", reply)
		}
	case len(reply) < 8 || reply[4] != rawTypeRefused || !strings.Contains(reply, reason):
		t.Errorf("reply %q, want a refusal because of %q", reply, reason)
	}
}

func readUntil(t *testing.T, conn net.Conn, deadline time.Time) {
	t.Helper()
	if err := conn.SetReadDeadline(deadline); err != nil {
		t.Fatal(err)
	}
}

func isTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}

// TestRefusedOnBothSides: both nodes learn the reason, whichever refuses.
func TestRefusedOnBothSides(t *testing.T) {
	objection := func(h peer.Hello) error {
		return fmt.Errorf("%s comes with another data directory; join it under a new ID", h.NodeID)
	}
	otherCluster := func(id string) func() peer.Hello {
		return func() peer.Hello {
			h := peertest.Hello(id)
			h.ClusterID = "c2"
			return h
		}
	}
	for _, test := range []struct {
		name     string
		n1, n2   func(*peer.Config) // n1 calls n2
		byRemote bool
		reason   string
	}{
		{"the caller is not admitted", nil, func(c *peer.Config) { c.Admit = objection }, true, "n1 comes with another data directory"},
		{"the called is not admitted", func(c *peer.Config) { c.Admit = objection }, nil, false, "n2 comes with another data directory"},
		{"clusters differ", nil, func(c *peer.Config) { c.Self = otherCluster("n2") }, true, "n2 belongs to cluster c2 and n1 to cluster c1"},
		{"another node lives there", nil, func(c *peer.Config) {
			c.Self = func() peer.Hello { return peertest.Hello("n7") }
		}, false, "the node at this address is n7, but n2 was expected"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				registry := prometheus.NewRegistry()
				n1 := c.open("n1", test.n1)
				c.open("n2", func(config *peer.Config) {
					config.Registerer = registry
					if test.n2 != nil {
						test.n2(config)
					}
				})
				_, err := n1.Call(peertest.Within(time.Second), "n2", peertest.Echo, nil)
				var refused *peer.RefusedError
				if !errors.As(err, &refused) || refused.ByRemote != test.byRemote || !strings.Contains(refused.Reason, test.reason) {
					t.Errorf("error %v", err)
				}
				if !errors.Is(err, peer.ErrNotSent) {
					t.Errorf("%v is not definite", err)
				}
				synctest.Wait()
				if got := metrictest.Sum(t, registry, "tally_peer_handshakes_refused_total"); got != 1 {
					t.Errorf("n2 counts %v refused connections, want 1", got)
				}
				if _, ok := c.received("n2", "n1"); ok {
					t.Error("n2 remembers n1")
				}
				if _, ok := c.received("n1", "n2"); ok {
					t.Error("n1 remembers n2")
				}
			})
		})
	}
}

// TestOutdatedNodeIsToldSo: a node accepts that its data is outdated only if a node of its
// own cluster says so. It must be a node that it would not refuse itself.
func TestOutdatedNodeIsToldSo(t *testing.T) {
	outdated := func(peer.Hello) error { return fmt.Errorf("%w: it ends at entry 50", peer.ErrOutdated) }
	for _, test := range []struct {
		name   string
		change func(*peer.Config) // of n1, whose data is outdated
		want   *peer.RefusedError // what n1 learns
	}{
		{"by its cluster", func(*peer.Config) {}, &peer.RefusedError{NodeID: "n2", ByRemote: true, Outdated: true, Reason: "its data is outdated: it ends at entry 50"}},
		{"before it knows its cluster", func(c *peer.Config) {
			hello := peertest.Hello("n1")
			hello.ClusterID = ""
			c.Self = func() peer.Hello { return hello }
		}, &peer.RefusedError{NodeID: "n2", ByRemote: true, Reason: "its data is outdated: it ends at entry 50"}},
		{"by a node that it refuses", func(c *peer.Config) {
			c.Admit = func(peer.Hello) error { return errors.New("a copy") }
		}, &peer.RefusedError{NodeID: "n2", Reason: "a copy"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				var dialed *peer.RefusedError // what n1 learns from a node that dials it
				c.open("n1", func(config *peer.Config) {
					config.OnRefused = func(refused *peer.RefusedError) { dialed = refused }
					test.change(config)
				})
				c.open("n2", func(config *peer.Config) { config.Admit = outdated })
				_, err := c.Ports["n1"].Call(peertest.Within(time.Second), "n2", peertest.Echo, nil)
				var refused *peer.RefusedError
				if !errors.As(err, &refused) || *refused != *test.want {
					t.Errorf("n1, which dialed, learned %+v, want %+v", refused, test.want)
				}
				if _, err := c.Ports["n2"].Call(peertest.Within(time.Second), "n1", peertest.Echo, nil); !errors.As(err, &refused) {
					t.Errorf("a call to an outdated node: %v", err)
				}
				synctest.Wait()
				if test.want.ByRemote && (dialed == nil || *dialed != *test.want) || !test.want.ByRemote && dialed != nil {
					t.Errorf("n1, which was dialed, learned %+v, want %+v", dialed, test.want)
				}
			})
		})
	}
}

// TestNodeAtAnothersAddressIsMet: nodes that have swapped their addresses learn each other's,
// although each connection leads to the wrong node.
func TestNodeAtAnothersAddressIsMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1")
		c.open("n2", func(config *peer.Config) {
			config.Self = func() peer.Hello { return peertest.Hello("n7") }
		})
		if _, err := c.Ports["n1"].Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); !errors.Is(err, peer.ErrNotSent) {
			t.Errorf("a call that led to n7: %v", err)
		}
		if hello, _ := c.received("n1", "n7"); hello != peertest.Hello("n7") {
			t.Errorf("n1 knows %+v of n7", hello)
		}
	})
}

// TestNodesIdentifyEachOtherWhileTheyDecide: two nodes identify each other while each decides
// whether to admit the other. Neither answer waits for a decision.
func TestNodesIdentifyEachOtherWhileTheyDecide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		for id, other := range map[string]string{"n1": "n2", "n2": "n1"} {
			c.open(id, func(config *peer.Config) {
				config.Admit = func(peer.Hello) error {
					hello, err := c.Ports[id].Identify(peertest.Within(time.Second), peertest.Address(other))
					if err == nil && hello != peertest.Hello(other) {
						err = fmt.Errorf("%s answers %+v", other, hello)
					}
					return err
				}
			})
		}
		if _, err := c.Ports["n1"].Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); err != nil {
			t.Error(err)
		}
	})
}

// TestLaterStartEndsEarlierConnections: when a new process of a node is admitted, the
// connections to its earlier process are closed.
func TestLaterStartEndsEarlierConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n2")
		later := peertest.Hello("n1")
		later.StartID = "later"
		earlier := greeted(t, c, peertest.Hello("n1"))
		defer earlier.Close()
		same := greeted(t, c, peertest.Hello("n1"))
		defer same.Close()
		synctest.Wait()
		if _, err := io.WriteString(earlier, "\x00"); err != nil {
			t.Fatalf("a second connection of the same process ended the first: %v", err)
		}
		defer greeted(t, c, later).Close()
		for _, conn := range []net.Conn{earlier, same} {
			if _, err := conn.Read(make([]byte, 1)); err == nil { // a ping
				t.Error("a connection of the earlier process is still open")
			}
		}
	})
}

// greeted returns a connection for calls to n2, after the hellos.
func greeted(t *testing.T, c *cluster, hello peer.Hello) net.Conn {
	t.Helper()
	conn, err := c.Network.Host(hello.NodeID).Dial(t.Context(), peertest.Address("n2"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(conn, rawHello(rawTypeHello, rawCalls, rawBody(hello))+rawHello(4, rawCalls, "")); err != nil {
		t.Fatal(err)
	}
	accepted := rawHello(rawTypeAccepted, rawCalls, rawBody(peertest.Hello("n2")))
	got := make([]byte, len(accepted))
	if _, err := io.ReadFull(conn, got); err != nil || string(got) != accepted {
		t.Fatalf("n2 answers %q, %v", got, err)
	}
	return conn
}

func TestClusterIDThatIsNotKnownYetIsNoObjection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1")
		c.open("n2", func(config *peer.Config) {
			config.Self = func() peer.Hello { h := peertest.Hello("n2"); h.ClusterID = ""; return h }
		})
		for _, call := range [][2]string{{"n1", "n2"}, {"n2", "n1"}} {
			if _, err := c.Ports[call[0]].Call(peertest.Within(time.Second), call[1], peertest.Echo, nil); err != nil {
				t.Errorf("%v: %v", call, err)
			}
		}
	})
}

// TestCrowdWithoutHellosDoesNotShutOutOthers: connections without a hello only use up the
// limit of their own host, and are closed after a while.
func TestCrowdWithoutHellosDoesNotShutOutOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1", "n2")
		crowd := c.Network.Host("crowd")
		var open []net.Conn
		for range 100 {
			conn, err := crowd.Dial(t.Context(), peertest.Address("n2"))
			if err != nil {
				t.Fatal(err)
			}
			open = append(open, conn)
		}
		synctest.Wait()
		closed := 0
		for _, conn := range open {
			readUntil(t, conn, time.Now().Add(time.Millisecond))
			if _, err := conn.Read(make([]byte, 1)); !isTimeout(err) {
				closed++
			}
		}
		if closed != 36 {
			t.Errorf("%d of 100 were closed at once, want all but 64", closed)
		}
		if _, err := c.Ports["n1"].Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); err != nil {
			t.Errorf("n1 is shut out: %v", err)
		}
		time.Sleep(6 * time.Second)
		if _, err := c.Ports["n1"].Call(peertest.Within(time.Second), "n2", peertest.Echo, nil); err != nil {
			t.Error(err)
		}
		for _, conn := range open {
			readUntil(t, conn, time.Time{})
			if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
				t.Fatalf("a connection without a hello is open: %v", err)
			}
			conn.Close()
		}
	})
}
