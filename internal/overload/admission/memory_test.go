package admission

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemory(t *testing.T) {
	const limit = 1 << 30
	for _, test := range []struct {
		share                 float64 // in use at the last collection
		measured, now         int     // connections
		userStays, useReserve bool
	}{
		{0.6, 10_000, 10_000, true, false},
		{0.71, 10_000, 10_000, true, false},
		{0.73, 10_000, 10_000, false, false},
		{0.9, 10_000, 10_000, false, true},
		{0.6, 10_000, 20_000, false, true},
		{0.8, 10_000, 1000, true, false},
		{0.9, connectionsAlways, connectionsAlways, true, false},
	} {
		connections := test.measured
		memory := &Memory{LimitBytes: limit, Connections: func() int { return connections }}
		memory.record(int64(test.share * limit))
		connections = test.now
		c := New(Config{Memory: memory})
		if _, _, err := connect(c, false); err != nil || (len(c.reserve) > 0) != test.useReserve {
			t.Errorf("%+v: got %v, and %d connections in the reserve", test, err, len(c.reserve))
		}
		if c.MayStay(Users) != test.userStays || c.MayStay(Services) == test.useReserve {
			t.Errorf("%+v: a user stays: %v; a service: %v", test, c.MayStay(Users), c.MayStay(Services))
		}
		if want := test.userStays && test.share != 0.71; c.MayStay(Visitors) != want {
			t.Errorf("%+v: a visitor stays: %v", test, !want)
		}
	}
}

// fullNode returns a controller without memory, and all connections that it accepts.
func fullNode() (c *Controller, open []net.Conn) {
	c = New(Config{Memory: &Memory{LimitBytes: 1 << 20, Connections: func() int { return 10_000 }}})
	return c, connectCrowd(c)
}

func connectCrowd(c *Controller) (open []net.Conn) {
	for range 2 * reserveConnections {
		if _, server, err := connect(c, false); err == nil {
			connUnder(server).heard.Store(true)
			open = append(open, server)
		}
	}
	return open
}

func TestFullNodeServesAFewConnectionsAtATime(t *testing.T) {
	c, open := fullNode()
	if len(open) != reserveConnections {
		t.Fatalf("%d connections were accepted, want %d", len(open), reserveConnections)
	}
	_ = open[0].Close()
	Stay(open[1])
	Stay(open[2])
	_ = open[2].Close()
	if more := connectCrowd(c); len(more) != 3 {
		t.Errorf("%d more connections were accepted, want 3", len(more))
	}
}

func TestFullNodeReadsAProxysConnectionsAFewAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, open := fullNode()
		SetKnown(open[0], true)  // a health check
		SetKnown(open[0], false) // a viewer from the same address
		surplus := connectCrowd(c)
		if len(surplus) != reserveConnections || !IsSurplus(surplus[0]) || IsSurplus(open[1]) {
			t.Fatalf("%d more connections were accepted, want %d surplus ones", len(surplus), reserveConnections)
		}
		time.AfterFunc(surplusWaitMax/2, func() { _ = surplus[0].Close() })
		if _, _, err := connect(c, false); err != nil {
			t.Errorf("the next connection did not wait for the end of another: %v", err)
		}
	})
}

func TestSilentConnectionsLeaveTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, open := fullNode()
		connUnder(open[0]).heard.Store(false)
		time.Sleep(silenceMax)
		synctest.Wait()
		if more := connectCrowd(c); len(more) != 1 {
			t.Errorf("%d more connections were accepted, want 1", len(more))
		}
	})
}
