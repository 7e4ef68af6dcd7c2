package redisapi_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/overload/connlimit"
	"tally/internal/redisapi"
	"tally/internal/testkit/need"
)

// go-redis repeats a whole pipeline if the first command is answered with TRYAGAIN. What follows would
// then count twice.
func TestNothingFollowsARefusedCommand(t *testing.T) {
	for _, refused := range []string{"INCR a", "GET a", "MULTI\nINCR a\nEXEC", "TALLY.ONCE " + newUUIDv7() + " INCR a"} {
		t.Run(refused, func(t *testing.T) {
			addr, _ := start(t, newLeaderless(1))
			got := dial(t, addr).do(refused + "\nGET b\nINCR b")
			const rest = " | -TRYAGAIN an earlier command of this pipeline was refused; this one changed nothing; repeat both on a new connection"
			if !strings.HasSuffix(got, "-TRYAGAIN no leader"+rest+rest) {
				t.Error(got)
			}
			if got := dial(t, addr).do("EXISTS a b"); got != "0" {
				t.Errorf("%s keys exist", got)
			}
		})
	}
}

// When the state is full, the changes of a pipeline are proposed again, one by one.
func TestNothingFollowsARefusedCommandWhenTheStateIsFull(t *testing.T) {
	backend := newMemory()
	backend.refuse = func(m *counter.Mutation) *counter.Error {
		switch {
		case len(m.Operations) > 1:
			return counter.Errorf(counter.StateFull, "full")
		case m.Operations[0].Group == "a":
			return counter.Errorf(counter.NoLeader, "no leader")
		}
		return nil
	}
	addr, _ := start(t, backend)
	if got := dial(t, addr).do("INCR a\nINCR b"); !strings.HasPrefix(got, "-TRYAGAIN no leader | -TRYAGAIN ") {
		t.Error(got)
	}
}

// Some clients write each command of a pipeline separately, so the first one arrives alone.
func TestNothingFollowsARefusedCommandThatArrivedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipes)
		start(t, newLeaderless(1), func(c *redisapi.Config) { _ = c.Listener.Close(); c.Listener = listener })
		near, far := net.Pipe()
		defer near.Close()
		listener <- readerConn{far, io.MultiReader(strings.NewReader(encode("SET a 0")), strings.NewReader(encode("INCR a")))}
		c := &client{t, near, bufio.NewReader(near)}
		if got := c.reply() + " | " + c.reply(); !strings.HasPrefix(got, "-TRYAGAIN no leader | -TRYAGAIN an earlier") {
			t.Error(got)
		}
	})
}

func TestRefusedCommandCanBeRepeated(t *testing.T) {
	addr, _ := start(t, newLeaderless(1))
	c := dial(t, addr)
	if got := c.do("INCR a") + " " + c.do("INCR a"); got != "-TRYAGAIN no leader 1" {
		t.Error(got)
	}
}

// leaderless refuses the first calls.
type leaderless struct {
	*memory
	failures atomic.Int64 // left
}

func newLeaderless(failures int64) *leaderless {
	l := &leaderless{memory: newMemory()}
	l.failures.Store(failures)
	return l
}

func (l *leaderless) refusal() error {
	if l.failures.Add(-1) >= 0 {
		return counter.Errorf(counter.NoLeader, "no leader")
	}
	return nil
}

func (l *leaderless) Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error) {
	if err := l.refusal(); err != nil {
		return counter.Result{}, err
	}
	return l.memory.Propose(ctx, m)
}

func (l *leaderless) ReadGroups(ctx context.Context, caller counter.Caller, groups, keys []string, stale bool) ([]counter.Reading, error) {
	if err := l.refusal(); err != nil {
		return nil, err
	}
	return l.memory.ReadGroups(ctx, caller, groups, keys, stale)
}

// A transaction with a mistake changes nothing, whatever the mistake was.
func TestMistakesAbortTransactions(t *testing.T) {
	for _, mistake := range []string{"TALLY.ONCE " + newUUIDv7() + " INCR b", "PING", "SELECT 1", "CLIENT ID", "AUTH x", "HELLO", "READONLY", "MULTI", "NONE", "INCR", "GET a"} {
		got := dialUnderRules(t, newMemory()).do("MULTI\nINCR a\n" + mistake + "\nEXEC\nEXISTS a")
		refused := strings.HasPrefix(got, "OK | QUEUED | -ERR ") || strings.HasPrefix(got, "OK | QUEUED | -NOPERM ")
		if !refused || !strings.HasSuffix(got, " | -EXECABORT Transaction discarded because of previous errors. | 0") {
			t.Errorf("%s: %s", mistake, got)
		}
	}
}

// A client returns the connection to its pool after EXEC, and may take a later QUEUED for success.
func TestRefusedExecEndsTheTransaction(t *testing.T) {
	for _, exec := range []string{"TALLY.ONCE 9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d EXEC", "tally.once exec", "EXEC now"} {
		addr, _ := start(t, newMemory())
		got := dial(t, addr).do("MULTI\nINCR a\n" + exec + "\nSET b 1\nMGET a b")
		if !strings.HasPrefix(got, "OK | QUEUED | -ERR ") || !strings.HasSuffix(got, ` | OK | [null "1"]`) {
			t.Errorf("%s: %s", exec, got)
		}
	}
}

func TestStaleReadsEndWithReadWrite(t *testing.T) {
	backend := newMemory()
	addr, _ := start(t, backend)
	dial(t, addr).do("READONLY\nGET a\nREADWRITE\nGET a\nGET a")
	if got := fmt.Sprint(backend.stale); got != "[true false true]" {
		t.Errorf("stale reads: %s", got)
	}
}

func TestNothingFollowsQuit(t *testing.T) {
	addr, _ := start(t, newMemory())
	dial(t, addr).do("QUIT\nINCR a")
	if got := dial(t, addr).do("EXISTS a"); got != "0" {
		t.Error("a command after QUIT was executed")
	}
}

// The client is still sending when the connection ends, and must get the replies.
func TestLastRepliesArrive(t *testing.T) {
	backend := newMemory()
	backend.refuse = func(*counter.Mutation) *counter.Error {
		return counter.Errorf(counter.OutcomeUnknown, "the leader died")
	}
	addr, _ := start(t, backend)
	for range need.ByTier(1, 20) {
		c := dial(t, addr)
		if _, err := io.WriteString(c, strings.Repeat(encode("INCR a"), 200_000)); err != nil {
			t.Fatal(err)
		}
		if got := c.reply(); got != "-UNKNOWN the leader died" {
			t.Fatal(got)
		}
		_ = c.Close()
	}
}

// Some clients drop their unread replies if a write fails, and send those commands again. So a
// shutdown must not reset the connection of a client that is still sending.
func TestLastRepliesArriveAtAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newMemory()
		proceed := make(chan bool)
		backend.refuse = func(*counter.Mutation) *counter.Error { <-proceed; return nil }
		listener := make(pipes)
		_, stop := start(t, backend, func(c *redisapi.Config) { _ = c.Listener.Close(); c.Listener = listener })
		near, far := net.Pipe()
		defer near.Close()
		listener <- halfClosingConn{far}
		c := &client{t, near, bufio.NewReader(near)}
		_, _ = io.WriteString(c, encode("INCR a"))
		go stop()
		synctest.Wait()
		close(proceed)
		if got := c.reply(); got != "1" {
			t.Errorf("the change in progress: %s", got)
		}
		for range 2 {
			if _, err := io.WriteString(c, encode("INCR b")); err != nil {
				t.Error(err)
			}
		}
		_ = near.Close()
		stop()
		if got := backend.Read("b", nil).Counters; len(got) > 0 {
			t.Errorf("a command without a reply was executed: %v", got)
		}
	})
}

// A connection can already be ending when Shutdown interrupts all reads. It must not be reset either.
func TestShutdownDoesNotResetEndingConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipes)
		_, stop := start(t, newLeaderless(1), func(c *redisapi.Config) { _ = c.Listener.Close(); c.Listener = listener })
		near, far := net.Pipe()
		defer near.Close()
		listener <- halfClosingConn{far}
		c := &client{t, near, bufio.NewReader(near)}
		c.do("INCR a\nINCR a") // a refused pipeline ends the connection
		synctest.Wait()
		go stop()
		synctest.Wait()
		if _, err := io.WriteString(c, encode("INCR a")); err != nil {
			t.Error(err)
		}
		_ = near.Close()
		stop()
	})
}

// halfClosingConn has the method CloseWrite, as connections of TCP and TLS do.
type halfClosingConn struct{ net.Conn }

func (halfClosingConn) CloseWrite() error { return nil }

// A user over the call limit waits once for a pipeline, not for each of its commands.
func TestRefusedPipelinesWaitOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newMemory()
		backend.refuse = func(*counter.Mutation) *counter.Error { return counter.Errorf(counter.RateLimited, "too many") }
		listener := make(pipes)
		_, stop := start(t, backend, func(c *redisapi.Config) { _ = c.Listener.Close(); c.Listener = listener })
		near, far := net.Pipe()
		listener <- far
		c := &client{t, near, bufio.NewReader(near)}
		begin := time.Now()
		if got := c.do(strings.TrimSuffix(strings.Repeat("INCR a\n", 20), "\n")); strings.Count(got, "-TRYAGAIN too many") != 20 {
			t.Error(got)
		}
		if took := time.Since(begin); took < counter.RefusalDelay || took >= 2*counter.RefusalDelay {
			t.Errorf("it took %v", took)
		}
		_ = near.Close()
		stop()
	})
}

// pipes is a listener without a network.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error { close(p); return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

// use makes p the listener of a server.
func (p pipes) use(c *redisapi.Config) {
	_ = c.Listener.Close()
	c.Listener = p
}

func (p pipes) dial(t *testing.T) *client {
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close() })
	p <- far
	return &client{t, near, bufio.NewReader(near)}
}

// The commands of a transaction wait in memory. They must not keep everything there that was sent
// with them.
func TestTransactionsTakeLittleMemory(t *testing.T) {
	need.Slow(t)
	for _, command := range []string{"SET key 1" + strings.Repeat(" KEEPTTL", 1900), "HDEL group" + strings.Repeat(" key", 1900)} {
		c := dialUnderRules(t, newMemory())
		c.do("MULTI")
		before := heap()
		for range 500 {
			if got := c.do(command); got != "QUEUED" {
				t.Fatal(got)
			}
		}
		if took := heap() - before; took > 5<<20 {
			t.Errorf("%.20s: 500 queued commands take %d bytes", command, took)
		}
	}
}

// Commands that would take much processor time are refused before the work is done.
func TestExpensiveCommandsAreRefusedEarly(t *testing.T) {
	addr, _ := start(t, newMemory())
	hset := "HSET group"
	for i := range counter.GroupCountersMax + 1 {
		hset += " " + strings.Repeat("k", i+1) + " 1"
	}
	for _, command := range []string{hset + " never parsed", "SCAN 0 MATCH " + strings.Repeat("*", 60_000)} {
		if got := dial(t, addr).do(command); !strings.Contains(got, "at most") {
			t.Errorf("%.20s: %s", command, got)
		}
	}
}

func heap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestStrangersSendShortCommands(t *testing.T) {
	addr, _ := start(t, newMemory(), func(c *redisapi.Config) {
		c.Authenticate = func(string) (identity.Principal, error) {
			return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "get a new token")
		}
	})
	c := dial(t, addr)
	if _, err := io.WriteString(c, "*2\r\n$4\r\nAUTH\r\n$60000\r\n"+strings.Repeat("a", 17_000)); err != nil {
		t.Fatal(err)
	}
	if got := c.reply(); !strings.HasPrefix(got, "-ERR Protocol error") {
		t.Error(got)
	}
}

// When the port is full, the connection that has been idle for longest is closed. So nobody can keep
// others out with connections that do nothing.
func TestIdleConnectionsMakeRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipes)
		start(t, newMemory(), listener.use, func(c *redisapi.Config) { c.Budget = connlimit.NewBudget(2) })
		first, second := listener.dial(t), listener.dial(t)
		for _, c := range []*client{first, second, first} {
			c.expect("PING", "PONG")
			time.Sleep(time.Second) // a connection is idle only after its reply
		}
		listener.dial(t).expect("PING", "PONG")
		second.check(second.reply(), "closed")
		first.expect("PING", "PONG")
	})
}

// A pool opens several connections before it sends the first command.
func TestNewConnectionsDoNotReplaceEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipes)
		start(t, newMemory(), func(c *redisapi.Config) {
			_ = c.Listener.Close()
			c.Listener, c.Budget = listener, connlimit.NewBudget(2)
		})
		connect := func() *client {
			time.Sleep(time.Second)
			near, far := net.Pipe()
			t.Cleanup(func() { _ = near.Close() })
			listener <- far
			return &client{t, near, bufio.NewReader(near)}
		}
		connect().do("PING")
		connect().do("PING")
		first, second := connect(), connect()
		synctest.Wait()
		if got := first.do("PING") + " " + second.do("PING"); got != "PONG PONG" {
			t.Error(got)
		}
	})
}

// After a refused token, the server waits for the client to close the connection.
func TestConnectionsThatLostTheirTokenMakeRoom(t *testing.T) {
	addr, _ := start(t, newMemory(), func(c *redisapi.Config) {
		c.Budget = connlimit.NewBudget(1)
		c.Authenticate = func(token string) (identity.Principal, error) {
			if token != "good" {
				return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "get a new token")
			}
			return identity.Principal{}, nil
		}
	})
	c := dial(t, addr)
	c.do("AUTH good")
	c.do("AUTH bad")
	if got := c.reply(); got != "closed" {
		t.Fatalf("after the refused token: %s", got)
	}
	if got := dial(t, addr).do("AUTH good"); got != "OK" {
		t.Errorf("the new connection: %s", got)
	}
}

func TestStrangersDoNotReplaceClients(t *testing.T) {
	addr, _ := start(t, newMemory(), func(c *redisapi.Config) {
		c.Budget = connlimit.NewBudget(2)
		c.Authenticate = func(string) (identity.Principal, error) { return identity.Principal{}, nil }
	})
	c := dial(t, addr)
	c.do("AUTH token")
	c.do("PING")
	for range 3 {
		dial(t, addr).do("PING")
	}
	if got := c.do("PING"); got != "PONG" {
		t.Errorf("the client with a token: %s", got)
	}
}

func TestDuplicatesAndReplays(t *testing.T) {
	c := dialUnderRules(t, newMemory())
	id := func() string { return newUUIDv7() }
	twice := func(command string) string { line := "TALLY.ONCE " + id() + " " + command; return line + "\n" + line }
	for _, test := range []struct{ commands, want string }{
		{"HSET h a 1 a 2\nHGET h a", `1 | "2"`},
		{"HSET h a 1 b 2\nHDEL h a a", "1 | 1"},
		{"DEL h h\nEXISTS h h", "1 | 0"},
		{"DECRBY k -9223372036854775808", "-ERR"},
		{"INCR k\nINCR l\n" + twice("DEL k l none"), "1 | 1 | 2 | 2"},
		{"HSET h a 1 b 2\n" + twice("HDEL h a none"), "2 | 1 | 1"},
		{twice("INCREX k BYINT 7 UBOUND 5 SATURATE"), "[5 5] | [5 5]"},
		{twice("INCREX k BYINT 7 UBOUND 5"), "[5 0] | [5 0]"},
		{twice("HSET new a 1"), "1 | 0"},
		{twice("SET k 3 NX"), "null | null"},
		{twice("EXPIRE none 5"), "0 | 0"},
	} {
		if got := c.do(test.commands); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: got  %s\nwant %s", test.commands, got, test.want)
		}
	}
}

// An empty token must not keep the caller of the previous token, which would never be checked again.
func TestEmptyTokenIsRefused(t *testing.T) {
	var expired atomic.Bool
	addr, _ := start(t, newMemory(), func(c *redisapi.Config) {
		c.Authenticate = func(token string) (identity.Principal, error) {
			if token != "good" || expired.Load() {
				return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "get a new token")
			}
			return identity.Principal{User: "ann", Role: identity.RoleUser}, nil
		}
	})
	c := dial(t, addr)
	c.do("AUTH good")
	if _, err := io.WriteString(c, "*2\r\n$4\r\nAUTH\r\n$0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if got := c.reply(); !strings.HasPrefix(got, "-NOAUTH") {
		t.Errorf("the empty token: %s", got)
	}
	expired.Store(true)
	if got := c.do("INCR a"); !strings.HasPrefix(got, "-NOAUTH") {
		t.Errorf("after the token has expired: %s", got)
	}
}

// A client that reads its replies slowly decides when its later commands are executed.
func TestUnreadRepliesDoNotExtendAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var expired atomic.Bool
		listener := make(pipes)
		start(t, newMemory(), func(c *redisapi.Config) {
			_ = c.Listener.Close()
			c.Listener = listener
			c.Authenticate = func(string) (identity.Principal, error) {
				if expired.Load() {
					return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "get a new token")
				}
				return identity.Principal{User: "ann", Role: identity.RoleUser}, nil
			}
		})
		near, far := net.Pipe()
		defer near.Close()
		listener <- far
		c := &client{t, near, bufio.NewReader(near)}
		c.do("AUTH token")
		const unknown = 500 // their errors are too long for one write
		_, _ = io.WriteString(c, encode(strings.Repeat("X\n", unknown)+"GET a\nINCR a"))
		synctest.Wait()
		expired.Store(true)
		for range unknown {
			c.reply()
		}
		for _, want := range []string{"-NOAUTH", "-NOAUTH", "closed"} {
			if got := c.reply(); !strings.HasPrefix(got, want) {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
	})
}

func TestSlowClientGetsALongReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipes)
		start(t, newMemory(), func(c *redisapi.Config) {
			_ = c.Listener.Close()
			c.Listener = listener
		})
		near, far := net.Pipe()
		defer near.Close()
		listener <- far
		c := &client{t, near, bufio.NewReader(near)}
		const seconds, perSecond = 15, 20_000
		c.do("HINCRBY h " + strings.Repeat("€", 100) + " 1")
		_ = near.SetDeadline(time.Now().Add(time.Minute))
		_, _ = io.WriteString(c, encode("HRANDFIELD h -1000"))
		for second := range seconds {
			time.Sleep(time.Second)
			if _, err := io.CopyN(io.Discard, near, perSecond); err != nil {
				t.Fatalf("after %d seconds: %v", second, err)
			}
		}
	})
}

func TestClientsThatDoNotReadMakeRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipes)
		start(t, newMemory(), func(c *redisapi.Config) {
			_ = c.Listener.Close()
			c.Listener, c.Budget = listener, connlimit.NewBudget(2)
		})
		var last *client
		for range 3 {
			near, far := net.Pipe()
			defer near.Close()
			listener <- far
			last = &client{t, near, bufio.NewReader(near)}
			_, _ = io.WriteString(last, encode("PING"))
			synctest.Wait()
		}
		if got := last.reply(); got != "PONG" {
			t.Errorf("the new connection: %s", got)
		}
	})
}

// The refusal of a user over the call limit is delayed. The connection is not busy meanwhile.
func TestRefusedClientsMakeRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newMemory()
		backend.refuse = func(*counter.Mutation) *counter.Error { return counter.Errorf(counter.RateLimited, "too many") }
		listener := make(pipes)
		start(t, backend, func(c *redisapi.Config) {
			_ = c.Listener.Close()
			c.Listener, c.Budget = listener, connlimit.NewBudget(1)
		})
		var last *client
		for _, command := range []string{"INCR a", "PING"} {
			near, far := net.Pipe()
			defer near.Close()
			listener <- far
			last = &client{t, near, bufio.NewReader(near)}
			_, _ = io.WriteString(last, encode(command))
			synctest.Wait()
		}
		if got := last.reply(); got != "PONG" {
			t.Errorf("the new connection: %s", got)
		}
	})
}

func TestShutdownDoesNotWaitForUnreadReplies(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Second} { // the write begins before or after Shutdown
		synctest.Test(t, func(t *testing.T) {
			backend := newMemory()
			backend.afterRead = func() { time.Sleep(delay) }
			listener := make(pipes)
			_, stop := start(t, backend, func(c *redisapi.Config) { _ = c.Listener.Close(); c.Listener = listener })
			near, far := net.Pipe()
			defer near.Close()
			listener <- far
			_, _ = io.WriteString(near, encode("GET a"))
			synctest.Wait()
			begin := time.Now()
			stop()
			if took := time.Since(begin); took > delay+time.Second {
				t.Errorf("with a read of %v, it took %v", delay, took)
			}
		})
	}
}

// With TLS 1.2, one Read can return the last bytes of a client together with io.EOF.
func TestLastCommandsAreExecuted(t *testing.T) {
	listener := make(pipes)
	start(t, newMemory(), func(c *redisapi.Config) { _ = c.Listener.Close(); c.Listener = listener })
	near, far := net.Pipe()
	defer near.Close()
	listener <- readerConn{far, iotest.DataErrReader(strings.NewReader(encode("INCR a")))}
	c := &client{t, near, bufio.NewReader(near)}
	if got := c.reply() + " | " + c.reply(); got != "1 | closed" {
		t.Error(got)
	}
}

// readerConn is a connection that receives its bytes from a reader.
type readerConn struct {
	net.Conn
	from io.Reader
}

func (c readerConn) Read(into []byte) (int, error) { return c.from.Read(into) }

func TestStrangersSendFewCommands(t *testing.T) {
	var verified atomic.Int64
	addr, _ := start(t, newMemory(), func(c *redisapi.Config) {
		c.Authenticate = func(string) (identity.Principal, error) {
			verified.Add(1)
			return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "get a new token")
		}
	})
	c := dial(t, addr)
	c.do("AUTH forged")
	for range 15 {
		if got := c.do("NONE"); !strings.HasPrefix(got, "-ERR unknown command") {
			t.Fatal(got)
		}
	}
	if got := c.do("NONE\nNONE"); !strings.HasPrefix(got, "-NOAUTH too many") || !strings.HasSuffix(got, " | closed") {
		t.Error(got)
	}
	if got := verified.Load(); got != 1 {
		t.Errorf("the token was verified %d times", got)
	}
}

// startForUsers starts a server without a network, whose tokens are the names of rate-limited users.
// It returns a function that connects, and signs in unless user is "".
func startForUsers(t *testing.T) (connect func(user string) *client) {
	listener, ruled := make(pipes), underRules(t, allowAll)
	start(t, newMemory(), func(c *redisapi.Config) {
		_ = c.Listener.Close()
		c.Listener = listener
		c.Authenticate = func(token string) (identity.Principal, error) {
			user := ruled
			user.User, user.Limited = token, true
			return user, nil
		}
	})
	return func(user string) *client {
		near, far := net.Pipe()
		t.Cleanup(func() { _ = near.Close() })
		listener <- far
		c := &client{t, near, bufio.NewReader(near)}
		if user != "" {
			c.do("AUTH " + user)
		}
		return c
	}
}

func TestOpenTransactionsAreBounded(t *testing.T) {
	large := []byte(encode("DEL" + strings.Repeat(" a", 1000))) // takes 235 KiB of the limits
	synctest.Test(t, func(t *testing.T) {
		connect := startForUsers(t)
		open := func(user string, count int, want string) (last *client) {
			t.Helper()
			for i := range count {
				last = connect(user)
				last.do("MULTI")
				_, _ = last.Write(large)
				if got := last.reply(); !strings.HasPrefix(got, want) {
					t.Fatalf("transaction %d of %s: %s", i, user, got)
				}
			}
			return last
		}
		ann := open("ann", 34, "QUEUED")
		if got := open("ann", 1, "-TRYAGAIN").do("EXEC"); !strings.HasPrefix(got, "-EXECABORT") {
			t.Fatal(got)
		}
		for _, end := range []string{"DISCARD", "EXEC", "EXEC now", "QUIT"} {
			ann.do(end)
			synctest.Wait()
			ann = open("ann", 1, "QUEUED")
		}
		for i := range 7 {
			open(fmt.Sprint("user", i), 34, "QUEUED")
		}
		open("bob", 6, "QUEUED")
		open("bob", 1, "-TRYAGAIN")
		if got := connect("ann").do("MULTI\nINCR a\nEXEC"); got != "OK | QUEUED | [1]" {
			t.Errorf("a small transaction: %s", got)
		}
	})
}
