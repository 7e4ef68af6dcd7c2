package proxy_test

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/testkit/await"
	"tally/jepsen-lite/internal/proxy"
)

// limit is the time limit of every wait.
const limit = 10 * time.Second

func TestBytesPass(t *testing.T) {
	r := start(t, proxy.Conditions{})
	c := r.dial(t)
	r.mustEcho(t, c, "hello")
	r.mustEcho(t, c, "again")
	await.True(t, "one connection, and all bytes in both directions", func() bool {
		s := r.proxy.Stats()
		return s.Connections == 1 && s.Bytes == 2*len("helloagain")
	})
}

// TestHalfOfAConnectionEnds: a client that has closed its direction still gets the reply.
func TestHalfOfAConnectionEnds(t *testing.T) {
	r := start(t, proxy.Conditions{})
	c := r.dial(t)
	mustWrite(t, c, "all")
	if err := c.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(c)
	if string(got) != "all" { // a reset may follow
		t.Errorf("read %q, %v", got, err)
	}
}

func TestDelay(t *testing.T) {
	const delay = 30 * time.Millisecond
	r := start(t, proxy.Conditions{Delay: delay})
	c := r.dial(t)
	begin := time.Now()
	r.mustEcho(t, c, "hello")
	if took := time.Since(begin); took < 2*delay {
		t.Errorf("there and back took %v, want at least %v", took, 2*delay)
	}
	if s := r.proxy.Stats(); s.Delayed != 2 {
		t.Errorf("stats %+v, want 2 pieces delayed", s)
	}
}

func TestDelayDoesNotLimitTheRate(t *testing.T) {
	r := start(t, proxy.Conditions{Delay: time.Hour})
	mustWrite(t, r.dial(t), string(make([]byte, 1<<20)))
	await.True(t, "many chunks are in flight at once", func() bool { return r.proxy.Stats().Delayed >= 64 })
}

func TestRoundTrip(t *testing.T) {
	const roundTrip = 30 * time.Millisecond
	r := startDistant(t, proxy.Conditions{}, roundTrip)
	begin := time.Now()
	r.mustEcho(t, r.dial(t), "hello")
	if took := time.Since(begin); took < 2*roundTrip {
		t.Errorf("the handshake and an echo took %v, want at least %v", took, 2*roundTrip)
	}
	if s := r.proxy.Stats(); s.Delayed != 0 {
		t.Errorf("stats %+v would prove a fault that was never made", s)
	}
}

func TestDrip(t *testing.T) {
	const text = "forty bytes, which come five at a time.."
	r := start(t, proxy.Conditions{BytesPerSecond: 100})
	c := r.dial(t)
	begin := time.Now()
	mustWrite(t, c, text)
	mustRead(t, c, text[:20])
	if took := time.Since(begin); took < 150*time.Millisecond {
		t.Errorf("20 bytes at 100 bytes a second came in %v", took)
	}
}

func TestStallAndItsEnd(t *testing.T) {
	for _, way := range []proxy.Direction{proxy.Forward, proxy.Back, proxy.Both} {
		r := start(t, proxy.Conditions{Stall: way})
		c := r.dial(t)
		mustWrite(t, c, "hello")
		await.True(t, "something is withheld", func() bool { return r.proxy.Stats().Withheld > 0 })
		arrived := r.received.Load() > 0
		if want := way == proxy.Back; arrived != want {
			t.Errorf("stall %d: arrived at the server: %v, want %v", way, arrived, want)
		}
		r.set(proxy.Conditions{})
		mustRead(t, c, "hello") // the data was delayed, not lost
	}
}

func TestStallBeginsLater(t *testing.T) {
	r := start(t, proxy.Conditions{Stall: proxy.Both, StallAfter: 300 * time.Millisecond})
	c := r.dial(t)
	r.mustEcho(t, c, "hello")
	await.True(t, "a stall", func() bool {
		mustWrite(t, c, "x")
		return r.proxy.Stats().Withheld > 0
	})
}

func TestReset(t *testing.T) {
	r := start(t, proxy.Conditions{ResetAfter: 20 * time.Millisecond})
	c := r.dial(t)
	if _, err := io.ReadAll(c); err == nil {
		t.Error("the connection ended in order, want a reset")
	}
	await.True(t, "a reset is counted", func() bool { return r.proxy.Stats().Resets == 1 })
}

// TestDuplicates: a duplicate sends the first bytes of the real connection and nothing more.
func TestDuplicates(t *testing.T) {
	r := start(t, proxy.Conditions{Duplicates: 2})
	c := r.dial(t)
	r.mustEcho(t, c, "hello")
	r.mustEcho(t, c, "more")
	await.True(t, "both duplicates have arrived", func() bool { return r.received.Load() == int64(3*len("hello")+len("more")) })
	if s := r.proxy.Stats(); s.Duplicates != 2 || s.Connections != 1 {
		t.Errorf("stats %+v, want 2 duplicates of 1 connection", s)
	}
}

func TestCloseEndsConnections(t *testing.T) {
	r := start(t, proxy.Conditions{Stall: proxy.Both})
	c := r.dial(t)
	mustWrite(t, c, "hello")
	await.True(t, "something is withheld", func() bool { return r.proxy.Stats().Withheld > 0 })
	if err := r.proxy.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(c); err == nil {
		t.Error("the connection ended in order, want a reset")
	}
}

// rig is a proxy in front of an echo server.
type rig struct {
	proxy      *proxy.Proxy
	conditions atomic.Pointer[proxy.Conditions]
	received   atomic.Int64 // bytes received by the server
}

func start(t *testing.T, conditions proxy.Conditions) *rig {
	t.Helper()
	return startDistant(t, conditions, 0)
}

func startDistant(t *testing.T, conditions proxy.Conditions, roundTrip time.Duration) *rig {
	t.Helper()
	r := &rig{}
	r.set(conditions)
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	go r.serve(server)
	r.proxy, err = proxy.Open(proxy.Config{
		Listen: "127.0.0.1:0", Target: server.Addr().String(), RoundTrip: roundTrip,
		Judge: func(net.Addr) proxy.Conditions { return *r.conditions.Load() },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.proxy.Close() }) // a test may have closed it already
	return r
}

func (r *rig) set(c proxy.Conditions) { r.conditions.Store(&c) }

func (r *rig) serve(listener net.Listener) {
	for {
		c, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			_, _ = io.Copy(c, io.TeeReader(c, counting{&r.received})) // some tests reset the connection
		}()
	}
}

type counting struct{ n *atomic.Int64 }

func (c counting) Write(p []byte) (int, error) {
	c.n.Add(int64(len(p)))
	return len(p), nil
}

func (r *rig) dial(t *testing.T) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", r.proxy.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(limit)); err != nil {
		t.Fatal(err)
	}
	return c
}

func (r *rig) mustEcho(t *testing.T, c net.Conn, text string) {
	t.Helper()
	mustWrite(t, c, text)
	mustRead(t, c, text)
}

func mustWrite(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := c.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
}

func mustRead(t *testing.T, c net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Fatalf("read %q, %v; want %q", got, err, want)
	}
}
