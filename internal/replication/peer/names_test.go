package peer_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/replication/peer"
	"tally/internal/testkit/peertest"
)

// namedNetwork gives the nodes IP addresses and a DNS server. Nothing answers at other addresses.
type namedNetwork struct {
	peer.Network

	mu      sync.Mutex
	answer  []string // for every name; nil is an error
	delay   time.Duration
	lookups int
}

var nodeAt = map[string]string{"192.0.2.1": "n1", "192.0.2.2": "n2", "192.0.2.3": "n3"}

func (n *namedNetwork) set(delay time.Duration, answer ...string) {
	n.mu.Lock()
	n.answer, n.delay = answer, delay
	n.mu.Unlock()
	time.Sleep(time.Minute) // earlier lookups end
}

func (n *namedNetwork) LookupHost(ctx context.Context, host string) ([]string, error) {
	n.mu.Lock()
	answer, delay := slices.Clone(n.answer), n.delay
	n.lookups++
	n.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if answer == nil {
		return nil, errors.New("lookup " + host + ": no such host")
	}
	return answer, nil
}

func (n *namedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	ip, _, _ := net.SplitHostPort(addr)
	if id, ok := nodeAt[ip]; ok {
		return n.Network.Dial(ctx, peertest.Address(id))
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// withNames runs a test in which n1 looks up names.
func withNames(t *testing.T, test func(*testing.T, *namedNetwork, *peer.Port)) {
	synctest.Test(t, func(t *testing.T) {
		c, dns := newCluster(t, "n2", "n3"), &namedNetwork{}
		test(t, dns, c.open("n1", func(config *peer.Config) { dns.Network, config.Network = config.Network, dns }))
	})
}

// reach opens a new connection to n2.
func reach(port *peer.Port, timeout time.Duration) error {
	conn, err := port.OpenStream(peertest.Within(timeout), rawStream, "n2", peertest.Address("n2"))
	if err != nil {
		return err
	}
	return conn.Close()
}

func TestLastGoodAddressIsUsedWithoutDNS(t *testing.T) {
	for name, delay := range map[string]time.Duration{"errors": 0, "silence": time.Hour} {
		t.Run(name, func(t *testing.T) {
			withNames(t, func(t *testing.T, dns *namedNetwork, port *peer.Port) {
				dns.set(0, "192.0.2.2")
				if err := errors.Join(reach(port, time.Second), port.LookupError("n2:9101")); err != nil {
					t.Fatal(err)
				}
				dns.set(delay)
				for range 40 {
					if err := reach(port, 150*time.Millisecond); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second)
				}
				if port.LookupError("n2:9101") == nil {
					t.Error("the failure is not reported")
				}
			})
		})
	}
}

func TestNewAddressReplacesTheOldOne(t *testing.T) {
	withNames(t, func(t *testing.T, dns *namedNetwork, port *peer.Port) {
		dns.set(0, "192.0.2.3")
		if err := reach(port, time.Second); !errors.As(err, new(*peer.RefusedError)) {
			t.Fatalf("n3 passed for n2: %v", err)
		}
		dns.set(10*time.Millisecond, "192.0.2.2")
		if err := reach(port, time.Second); err != nil {
			t.Fatal(err)
		}
	})
}

func TestSlowLookupServesALaterDial(t *testing.T) {
	withNames(t, func(t *testing.T, dns *namedNetwork, port *peer.Port) {
		dns.set(5500*time.Millisecond, "192.0.2.2")
		for range 5 {
			if err := reach(port, time.Second); !peer.Definite(err) || !strings.Contains(err.Error(), "lookup n2: no answer yet") {
				t.Fatalf("error %v", err)
			}
		}
		if err := reach(port, time.Second); err != nil || dns.lookups != 1 {
			t.Fatalf("%d lookups, error %v", dns.lookups, err)
		}
	})
}

func TestNameWithSeveralAddresses(t *testing.T) {
	withNames(t, func(t *testing.T, dns *namedNetwork, port *peer.Port) {
		// Five are silent, and one belongs to another node.
		dns.set(0, "192.0.2.11", "192.0.2.12", "192.0.2.13", "192.0.2.14", "192.0.2.15", "192.0.2.3", "192.0.2.2")
		if reach(port, time.Second) == nil {
			t.Fatal("the silent addresses took no time")
		}
		for _, timeout := range []time.Duration{time.Second, 50 * time.Millisecond} {
			if err := reach(port, timeout); err != nil {
				t.Fatal(err)
			}
		}
		// The name of all nodes, as in --join.
		dns.set(0, "192.0.2.1", "192.0.2.3")
		if hello, err := port.Identify(peertest.Within(time.Second), "all:9101"); err != nil || hello.NodeID != "n3" {
			t.Fatalf("%q answers, error %v", hello.NodeID, err)
		}
	})
}

func TestUnusedNamesAreForgotten(t *testing.T) {
	withNames(t, func(t *testing.T, dns *namedNetwork, port *peer.Port) {
		dns.set(0, "192.0.2.2")
		if err := reach(port, time.Second); err != nil {
			t.Fatal(err)
		}
		dns.set(0)
		for i := range 1024 {
			_ = port.LookupError(fmt.Sprintf("other%d:9101", i))
		}
		if err := reach(port, time.Second); err == nil || !strings.Contains(err.Error(), "no such host") {
			t.Fatalf("error %v", err)
		}
	})
}
