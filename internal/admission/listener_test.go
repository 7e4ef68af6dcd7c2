package admission

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// backlog is a listener that has some connections, and is then closed.
type backlog struct {
	net.Listener
	conns []net.Conn
}

func (b *backlog) Accept() (net.Conn, error) {
	if len(b.conns) == 0 {
		return nil, net.ErrClosed
	}
	first := b.conns[0]
	b.conns = b.conns[1:]
	return first, nil
}

func connect(c *Controller, encrypted bool) (client, server net.Conn, err error) {
	client, server = net.Pipe()
	server, err = c.Listener(&backlog{conns: []net.Conn{server}}, encrypted).Accept()
	return client, server, err
}

func TestConnectionsWaitForTheRound(t *testing.T) {
	for _, test := range []struct {
		encrypted bool
		round     time.Duration
		err       error
	}{
		{false, time.Minute, nil},
		{true, handshakeWaitMax - time.Second, nil},
		{true, handshakeWaitMax + time.Second, errHandshakeRefused},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := New(Config{})
			defer c.Close()
			client, server, _ := connect(c, test.encrypted)
			defer server.Close()
			stopRound(c, test.round)
			go func() {
				_, _ = client.Write([]byte("hello"))
				_, _ = io.Copy(io.Discard, client)
			}()
			started := time.Now()
			_ = server.SetDeadline(started.Add(handshakeTimeout))
			_, err := server.Read(make([]byte, 5))
			if took := time.Since(started); took != test.round || !errors.Is(err, test.err) {
				t.Errorf("%+v: got %v after %v", test, err, took)
			}
			if test.encrypted && err == nil {
				if _, err := server.Write([]byte("hello")); err != nil {
					t.Errorf("the handshake cannot continue after its wait: %v", err)
				}
			}
		})
	}
}

func TestRequestOfAClosedConnectionIsNotRead(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		client, server, _ := connect(c, false)
		stopRound(c, time.Second)
		go func() {
			_, _ = client.Write([]byte("hello"))
			_ = server.Close()
		}()
		if n, err := server.Read(make([]byte, 5)); n != 0 || !errors.Is(err, net.ErrClosed) {
			t.Errorf("got %d bytes and %v", n, err)
		}
	})
}

func TestKnownCallersOvertakeStrangers(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		_, earlier, _ := connect(c, true)
		for _, known := range []bool{true, false} {
			SetKnown(tls.Server(earlier, nil), known)
			client, server, _ := connect(c, true)
			stopRound(c, time.Second)
			var crowd sync.WaitGroup
			for range 2 * roundCostPerProc * c.procs {
				crowd.Go(func() { c.enter(t.Context(), c.strangers.read, 1) })
			}
			synctest.Wait()
			crowd.Go(func() { _, _ = client.Write([]byte("hello")) })
			started := time.Now()
			_, _ = server.Read(make([]byte, 5))
			waited := time.Since(started)
			crowd.Wait()
			if (waited <= 2*time.Second) != known { // each of its two turns can take a round
				t.Errorf("known: %v; the next connection from the address waited for %v", known, waited)
			}
		}
		address := netip.MustParseAddr("127.0.0.1")
		for range knownAddressesMax + 1 {
			address = address.Next()
			c.addresses.record(address, true)
		}
		if len(c.addresses.set) > knownAddressesMax || !c.addresses.has(address) {
			t.Errorf("%d addresses are remembered", len(c.addresses.set))
		}
	})
}

// Handshakes are served newest first, so the crowd arrives after the known caller.
func TestKnownHandshakeDoesNotWaitForLaterOnes(t *testing.T) {
	for _, known := range []bool{true, false} {
		inRounds(t, func(t *testing.T, c *Controller) {
			_, server, _ := connect(c, true)
			SetKnown(server, known)
			stopRound(c, time.Second)
			var all sync.WaitGroup
			var waited time.Duration
			all.Go(func() { waited, _ = c.enter(t.Context(), server.(*conn).entrance().handshake, 1) })
			synctest.Wait()
			for range 2 * roundCostPerProc * c.procs {
				all.Go(func() { c.enter(t.Context(), c.strangers.handshake, 1) })
			}
			all.Wait()
			if (waited == time.Second) != known {
				t.Errorf("known: %v; the handshake waited for %v", known, waited)
			}
		})
	}
}

func TestProbesConnectWhileMemoryIsFull(t *testing.T) {
	c := New(Config{Memory: &Memory{LimitBytes: 1 << 20, Connections: func() int { return 10_000 }}})
	for _, known := range []bool{false, true} {
		c.addresses.record(netip.Addr{}, known) // the address of a pipe
		if _, _, err := connect(c, false); (err == nil) != known {
			t.Errorf("known: %v; got %v", known, err)
		}
	}
}

func TestProbeRestoresItsAddress(t *testing.T) {
	c := New(Config{})
	_, probe, _ := connect(c, false)
	SetKnown(probe, true)
	_, user, _ := connect(c, false)
	SetKnown(user, false)
	if c.addresses.has(addressOf(probe)) {
		t.Error("a user's address is known")
	}
	SetKnown(probe, true)
	if !c.addresses.has(addressOf(probe)) {
		t.Error("the probe's address is unknown")
	}
}

func TestCrowdGetsOnlyConnectionsThatWillBeServed(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		const fitting = 1000
		open := 0
		c.config.Memory = &Memory{LimitBytes: fitting * connectionBytes, Connections: func() int { return open }}
		stopRound(c, time.Second)
		var backlog sync.WaitGroup
		backlog.Go(func() { c.Turn(Users) })
		time.Sleep(lateAfter)
		for range fitting {
			if _, _, err := connect(c, false); err == nil {
				open++
			}
		}
		if err := c.CheckMemory(Users, true); err != nil || open != fitting*closeNewInCrowdAt {
			t.Errorf("%d connections are open, and their requests get %v", open, err)
		}
		backlog.Wait()
		time.Sleep(crowdedAfterLatePoll)
		if _, _, err := connect(c, false); err != nil {
			t.Errorf("after the crowd: %v", err)
		}
	})
}

func TestMemory(t *testing.T) {
	const limit = 1 << 30
	type served struct{ newUser, user, newService, service, probe bool }
	all := served{true, true, true, true, true}
	for _, test := range []struct {
		share         float64 // in use at the last collection
		measured, now int     // connections
		want          served
	}{
		{0.6, 10_000, 10_000, all},
		{0.72, 10_000, 10_000, served{user: true, newService: true, service: true, probe: true}},
		{0.8, 10_000, 10_000, served{service: true, probe: true}},
		{0.9, 10_000, 10_000, served{service: true}},
		{0.6, 10_000, 20_000, served{service: true}},
		{0.8, 10_000, 1000, all},
		{0.9, connectionsAlways, connectionsAlways, all},
	} {
		connections := test.measured
		memory := &Memory{LimitBytes: limit, Connections: func() int { return connections }}
		memory.record(int64(test.share * limit))
		connections = test.now
		c := New(Config{Memory: memory})
		_, _, err := connect(c, false)
		got := served{
			newUser: c.CheckMemory(Users, true) == nil, user: c.CheckMemory(Users, false) == nil,
			newService: c.CheckMemory(Services, true) == nil, service: c.CheckMemory(Services, false) == nil,
			probe: err == nil,
		}
		if got != test.want {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}

func TestBeginStopWaitsForUnreadRequests(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		_, server, _ := connect(c, false)
		started := time.Now()
		stopRound(c, time.Second)
		go connUnder(server).awaitRead()
		time.Sleep(time.Millisecond)
		c.BeginStop(t.Context())
		if took := time.Since(started); took < time.Second {
			t.Errorf("it returned after %v, before the request was read", took)
		}
	})
}
