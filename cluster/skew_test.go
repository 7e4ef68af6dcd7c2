package cluster_test

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// wallClock is a node's wall clock, which a test can set wrong.
type wallClock struct{ ahead atomic.Int64 }

func (w *wallClock) set(ahead time.Duration) { w.ahead.Store(int64(ahead)) }

func (w *wallClock) now() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) }

// giveClock gives the node a wallClock from its next start on.
func giveClock(n *clustertest.Node) *wallClock {
	w := &wallClock{}
	n.Configure(func(config *server.Config) { config.Clock = w.now })
	return w
}

// startWithLogTimeAhead starts all nodes with clocks that are an hour ahead, and corrects the clocks
// after a change. Log time is still ahead then.
func startWithLogTimeAhead(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	var clocks []*wallClock
	for _, n := range c.Nodes() {
		clock := giveClock(n)
		clock.set(time.Hour)
		clocks = append(clocks, clock)
	}
	startAll(c)
	mustIncrease(t, c.Node("n1"), 1)
	for _, clock := range clocks {
		clock.set(0)
	}
	time.Sleep(3 * time.Second) // the nodes compare their clocks meanwhile
}

// counting sends requests with correct keys and counts how many must have been applied.
type counting struct {
	t    *testing.T
	c    *clustertest.Cluster
	want int64
}

// some sends requests twice each, with keys up to a minute old, and checks log time.
func (s *counting) some() {
	s.t.Helper()
	nodes := s.c.Running()
	for i, age := range []time.Duration{0, time.Second, 30 * time.Second, time.Minute, 0, 0} {
		id := newKey(time.Now().Add(-age))
		first := attempt(nodes[i%len(nodes)], id, 1)
		if !first.OK() || first.Replayed {
			s.t.Fatalf("a key that is %v old: %v", age, first)
		}
		s.want++
		wantReplayed(s.t, attempt(nodes[(i+1)%len(nodes)], id, 1), first)
	}
	wantCount(s.t, s.c, s.want, s.want)
	logTime := time.UnixMilli(nodes[0].Machine().TimeMs())
	if off := time.Until(logTime); off.Abs() > time.Second {
		s.t.Errorf("log time is %v ahead", off)
	}
}

// If the leader's clock is wrong, correct clients are still served, and their requests
// count once.
func TestOneWrongClockHarmsNobody(t *testing.T) {
	for _, test := range []struct {
		name string
		at   []time.Duration // how far the leader's clock is ahead; changes while it leads
	}{
		{"an hour ahead", []time.Duration{time.Hour}},
		{"an hour behind", []time.Duration{-time.Hour}},
		{"jumps", []time.Duration{0, time.Hour, 0, -time.Hour, 3 * time.Hour, -30 * time.Second, 24 * 365 * time.Hour, 0}},
	} {
		t.Run(test.name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
				n1 := c.Node("n1")
				clock := giveClock(n1)
				clock.set(test.at[0])
				startAll(c)
				if reply := n1.TransferLeadership(n1.ID); !reply.OK() {
					t.Fatal(reply)
				}
				s := counting{t: t, c: c}
				for _, ahead := range test.at {
					clock.set(ahead)
					s.some() // before n1 has asked the others again
					time.Sleep(3 * time.Second)
					s.some()
					c.WaitLeader().Crash() // another node leads with the same time, and then n1 again
					c.WaitLeader()
					s.some()
					_ = n1.TryStart() // fails only if another node than n1 crashed
					c.WaitAgree()
					if reply := n1.TransferLeadership(n1.ID); !reply.OK() {
						t.Fatal(reply)
					}
				}
			})
		})
	}
}

// After a power loss, the node with the wrong clock is the first to lead, before the others
// have told it the time. An entry with its own time would make all correct keys too old for
// an hour.
func TestNodeWithAWrongClockLeadsFirst(t *testing.T) {
	need.Slow(t)
	for _, ahead := range []time.Duration{time.Hour, -time.Hour} {
		for _, started := range []int{2, 3} {
			t.Run(ahead.String()+map[int]string{2: ", one node stays down", 3: ""}[started], func(t *testing.T) {
				clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
					s := counting{t: t, c: c}
					s.some()
					powerOff(c)
					time.Sleep(2 * time.Minute)
					for _, n := range c.Nodes() {
						slowDisk(n) // so that it leads before it knows log time
					}
					n1 := c.Node("n1")
					giveClock(n1).set(ahead)
					n1.Start()
					time.Sleep(100 * time.Millisecond) // it has asked the others without success
					for _, n := range c.Nodes()[1:started] {
						n.Configure(patient)
						n.Start()
					}
					if leader := c.WaitLeader(); leader != n1 {
						t.Fatalf("%s leads: the test shows nothing", leader.ID)
					}
					s.some()
					time.Sleep(2 * time.Minute)
					s.some()
				})
			})
		}
	}
}

// patient keeps a node from becoming the first leader.
func patient(config *server.Config) {
	config.HeartbeatTimeout, config.ElectionTimeout = 5*time.Second, 5*time.Second
}

// A node whose clock is behind counts a read before it knows the clocks of the others. When it leads
// later, log time must not run ahead.
func TestEarlyReadWithAWrongClock(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		s := counting{t: t, c: c}
		s.some()
		n1 := c.Node("n1")
		waitSnapshot(c, n1)
		n1.Crash()
		giveClock(n1).set(-time.Hour)
		c.Isolate(n1)
		n1.Start()
		if reply := readAs(n1, "ann", "?consistency=stale"); !reply.OK() {
			t.Fatal(reply)
		}
		c.Heal()
		c.WaitAgree()
		if reply := n1.TransferLeadership(n1.ID); !reply.OK() {
			t.Fatal(reply)
		}
		if reply := increaseAs(n1, "ann"); !reply.OK() {
			t.Fatal(reply)
		}
		s.want++
		s.some()
	})
}

// Redis clients are told how long a counter still lives, not when it expires.
func TestRedisTTLOnANodeWithAWrongClock(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		giveClock(c.Node("n2")).set(-time.Minute)
		c.Node("n2").Configure(func(config *server.Config) { config.RedisAddr = "n2:6379" })
		startAll(c)
		c.WaitFor("n2 to compare its clock", func() bool { return c.Node("n2").Process().Cluster().ClockSkew() < -time.Second })
		checkRedisTTL(t, c)
	})
}

func TestRedisTTLWhileLogTimeIsAhead(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		c.Node("n2").Configure(func(config *server.Config) { config.RedisAddr = "n2:6379" })
		startWithLogTimeAhead(t, c)
		checkRedisTTL(t, c)
	})
}

// checkRedisTTL sets a key that expires through n2, and checks its TTL there.
func checkRedisTTL(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	conn, err := c.Network().Host("client").Dial(t.Context(), "n2:6379")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const commands = "*5\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\n5\r\n$2\r\nEX\r\n$2\r\n10\r\n" + "*2\r\n$3\r\nTTL\r\n$1\r\nk\r\n"
	const want = "+OK\r\n:10\r\n"
	got := make([]byte, len(want))
	if _, err = io.WriteString(conn, commands); err == nil {
		_, err = io.ReadFull(conn, got)
	}
	if string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
