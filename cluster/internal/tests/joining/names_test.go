package joining_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/replication/peer"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// fragileDNS resolves each name to itself, until it is down.
type fragileDNS struct {
	peer.Network
	down *atomic.Bool
}

func (d fragileDNS) LookupHost(_ context.Context, host string) ([]string, error) {
	if d.down.Load() {
		return nil, errors.New("lookup " + host + ": server misbehaving")
	}
	return []string{host}, nil
}

// failingDNS resolves no name. As with a real resolver, its errors differ from lookup to lookup.
type failingDNS struct {
	peer.Network
	hangs bool
}

func (d failingDNS) LookupHost(ctx context.Context, host string) ([]string, error) {
	if d.hangs {
		<-ctx.Done()
	}
	return nil, &net.DNSError{Name: host, Err: "failed at " + time.Now().String()}
}

func TestInitialMembersWhoseNamesDoNotResolve(t *testing.T) {
	const advice = "n2 at n2:9101, whose host name does not resolve; check the name and DNS"
	for _, hangs := range []bool{false, true} {
		configure := func(config *server.Config) { config.Network = failingDNS{config.Network, hangs} }
		clustertest.Run(t, clustertest.Options{Stopped: true, Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
			n := c.Node("n1")
			n.Start()
			var detail string
			c.WaitFor("the first reason", func() bool {
				_, detail = n.Ready("member")
				return strings.Contains(detail, "waiting")
			})
			if !strings.Contains(detail, advice) || strings.Contains(detail, "start it") {
				t.Errorf("hangs=%v: the first reason is %q", hangs, detail)
			}
			time.Sleep(time.Minute)
			if log := c.Log(); strings.Count(log, advice) != 1 || strings.Contains(log, "start it") {
				t.Errorf("hangs=%v: want the advice once in the log:\n%s", hangs, log)
			}
		})
	}
}

func TestFailoverWithoutDNS(t *testing.T) {
	var down atomic.Bool
	configure := func(config *server.Config) { config.Network = fragileDNS{config.Network, &down} }
	clustertest.Run(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		first := c.WaitLeader()
		time.Sleep(noticed)
		down.Store(true)
		others := c.Others(first)
		c.Reset(others[0], others[1])
		first.Crash()
		mustIncrease(t, c.WaitLeader(), 1)

		// A node that starts now knows no address, and says why.
		others[0].Crash()
		others[1].Crash()
		first.Start()
		c.WaitFor("the lookup to be named", func() bool {
			_, detail := first.Ready("leader")
			return strings.Contains(detail, "server misbehaving); check DNS")
		})
		down.Store(false)
		others[0].Start()
		others[1].Start()
		c.WaitLeader()
	})
}
