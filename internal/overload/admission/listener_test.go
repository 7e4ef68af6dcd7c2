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
		if len(c.addresses.set) > knownAddressesMax || !c.addresses.set[address] {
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

func TestProbeRestoresItsAddress(t *testing.T) {
	c := New(Config{})
	_, probe, _ := connect(c, false)
	SetKnown(probe, true)
	_, user, _ := connect(c, false)
	SetKnown(user, false)
	if c.addresses.set[addressOf(probe)] {
		t.Error("a user's address is known")
	}
	SetKnown(probe, true)
	if !c.addresses.set[addressOf(probe)] {
		t.Error("the probe's address is unknown")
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
