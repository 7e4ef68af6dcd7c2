package cluster_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/cluster"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

func TestIsolatedFollowerNamesWhomToStart(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n3 := c.Node("n3")
		c.Node("n1").TransferLeadership("n1")
		c.WaitAgree()
		c.Isolate(n3)
		c.WaitFor("n3 to miss its leader", func() bool { return n3.LeaderID() == "" })
		time.Sleep(5 * time.Second) // so that the last answers of the others are old
		start := time.Now()
		reply := n3.Increase(group, key, 1)
		if reply.Code != counter.NoLeader || !reply.Definite || !strings.Contains(reply.Detail, "n3 sees 1 of 3 voters; start n1 or n2") {
			t.Errorf("n3 answers %v", reply)
		}
		if waited, want := time.Since(start), server.Default().RequestTimeout; waited != want {
			t.Errorf("it looked for a leader for %v, want %v", waited, want)
		}
		if reply := n3.ReadStale(group); !reply.OK() {
			t.Errorf("a stale read on n3: %v", reply)
		}
		c.Heal()
		c.WaitAgree()
		wantCount(t, c, 0, 0)
	})
}

// A leader behind a partition does not know the outcome of its entries.
func TestLeaderCutOffDuringAProposal(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.Isolate(leader)
		reply := leader.Increase(group, key, 1)
		if reply.Code != counter.OutcomeUnknown || reply.Definite {
			t.Errorf("the leader that is cut off answers %v", reply)
		}
		c.WaitLeader(c.Others(leader)...)
		mustIncrease(t, c.Others(leader)[0], 1)
		c.Heal()
		c.WaitAgree()
		wantCount(t, c, 1, 1) // the others never received the first
	})
}

// The request reaches the leader, but the reply does not reach the follower.
func TestLostReplyOfAForwardedChange(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		follower := c.Others(leader)[0]
		mustIncrease(t, follower, 1)
		c.WaitAgree()
		c.Cut(leader, follower)
		reply := follower.Increase(group, key, 1)
		if reply.Code != counter.OutcomeUnknown || reply.Definite {
			t.Errorf("the follower answers %v", reply)
		}
		c.Heal()
		c.WaitAgree()
		wantCount(t, c, 2, 2) // the change was made once, and not repeated
	})
}

// The connection to the leader breaks repeatedly while changes are in flight. Each change
// counts once, or at most once if its outcome is unknown.
func TestResetsDuringForwardedChanges(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		follower := c.Others(leader)[0]
		for _, n := range c.Others(leader) {
			c.Delay(n, leader, 2*time.Millisecond)
		}
		tally := newTally(t)
		for i := range 50 {
			tally.send(follower)
			time.Sleep(time.Duration(i%5) * time.Millisecond) // sometimes before the request arrives, sometimes after
			c.Reset(follower, leader)
			tally.wait()
		}
		c.WaitAgree()
		if tally.unknown == 0 {
			t.Error("no outcome was unknown: the test shows nothing")
		}
		wantCount(t, c, tally.acknowledged, tally.acknowledged+tally.unknown)
	})
}

func TestOverloadIsRefused(t *testing.T) {
	few := func(config *server.Config) { config.ProposalsMax = 8 }
	clustertest.Run(t, clustertest.Options{Configure: few}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		leader.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: slowestSync, Times: 3})
		tally := newTally(t)
		for range 60 {
			tally.send(leader)
			tally.send(c.Others(leader)[0])
		}
		tally.wait()
		c.WaitAgree()
		if tally.codes[counter.Overloaded] == 0 || tally.acknowledged == 0 {
			t.Errorf("%d acknowledged, refused: %v; want some of both", tally.acknowledged, tally.codes)
		}
		wantCount(t, c, tally.acknowledged, tally.acknowledged+tally.unknown)
	})
}

// A node that does not lead refuses forwarded changes and does not forward them again.
func TestForwardedChangeIsNotForwardedAgain(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		a, b := c.Others(leader)[0], c.Others(leader)[1]
		refusal := forward(t, a, b, increaseCommand())
		if refusal == nil || refusal.Code != counter.NotLeader {
			t.Errorf("%s answers %v", b.ID, refusal)
		}
		c.WaitAgree()
		wantCount(t, c, 0, 0)
		if refusal := forward(t, a, leader, increaseCommand()); refusal != nil {
			t.Errorf("the leader answers %v", refusal)
		}
		c.WaitAgree()
		wantCount(t, c, 1, 1)
	})
}

// The leader validates commands that other nodes forward.
func TestBadForwardedCommandsAreRefused(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		from := c.Others(leader)[0]
		damaged := increaseCommand()
		damaged[len(damaged)/2] ^= 1
		tooMany := fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{Operations: []counter.Operation{{Kind: counter.Increase, Group: ""}}}}
		opening := fsm.Command{Type: fsm.TypeTerm, ClusterID: "another"}
		member := fsm.Command{Type: fsm.TypeMember, Member: fsm.Member{ID: "n9", Incarnation: "x"}}
		for name, command := range map[string][]byte{
			"empty":         {},
			"noise":         []byte("GET / HTTP/1.1\r\n\r\n"),
			"damaged":       damaged,
			"a bad group":   tooMany.Append(nil),
			"a term":        opening.Append(nil),
			"a member":      member.Append(nil),
			"with a suffix": append(increaseCommand(), 0),
		} {
			refusal := forward(t, from, leader, command)
			if refusal == nil || !refusal.Definite() || refusal.Code.Info().Status != 400 {
				t.Errorf("%s: the leader answers %v", name, refusal)
			}
		}
		mustIncrease(t, from, 1)
		c.WaitAgree()
		wantCount(t, c, 1, 1)
	})
}

// A log entry that is too large for a message between nodes would stop replication permanently.
func TestLargestForwardedChangeIsReplicated(t *testing.T) {
	command := largestCommand(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		from := c.Others(leader)[0]
		if refusal := forward(t, from, leader, command); refusal != nil {
			t.Errorf("the leader answers %v", refusal)
		}
		mustIncrease(t, from, 1)
		c.WaitAgree()
		wantCount(t, c, 1, 1)
	})
}

// largestCommand is a valid change with as many bytes as a node can forward.
func largestCommand(t *testing.T) []byte {
	t.Helper()
	keys := make([]string, counter.DeleteKeysMax)
	for i := range keys {
		keys[i] = string(rune('Ā'+i)) + strings.Repeat("😀", counter.KeyCharactersMax-1)
	}
	command := fsm.Command{Type: fsm.TypeMutation}
	m := &command.Mutation
	var encoded []byte
	room := func() int {
		encoded = command.Append(encoded[:0])
		return peer.PayloadBytesMax - len(encoded)
	}
	for room() > 0 {
		m.Operations = append(m.Operations, counter.Operation{Kind: counter.Delete, Group: group, Keys: keys})
	}
	last := &m.Operations[len(m.Operations)-1]
	for room() < 0 {
		last.Keys = last.Keys[1:]
	}
	for i := range m.Operations {
		m.Operations[i].Group += strings.Repeat("x", min(room(), 100))
	}
	if left := room(); left != 0 {
		t.Fatalf("the command has %d bytes too few", left)
	}
	return encoded
}

// increaseCommand is what a node forwards when a client increases by 1.
func increaseCommand() []byte {
	command := fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{Operations: []counter.Operation{
		{Kind: counter.Increase, Group: group, Counters: []counter.Counter{{Key: key, Value: 1}}},
	}}}
	return command.Append(nil)
}

// forward sends a command from one node to another, as if the other one were the leader.
func forward(t *testing.T, from, to *clustertest.Node, command []byte) *counter.Error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	reply, err := from.Process().Cluster().Port().Call(ctx, to.ID, cluster.MethodPropose, command)
	if err != nil {
		t.Fatal(err)
	}
	_, refusal, err := cluster.DecodeReply(reply)
	if err != nil {
		t.Fatal(err)
	}
	return refusal
}

// tally sends increases at the same time and counts their outcomes.
type tally struct {
	t       *testing.T
	sending sync.WaitGroup

	mu                    sync.Mutex
	acknowledged, unknown int64
	codes                 map[counter.Code]int // of the definite refusals
}

func newTally(t *testing.T) *tally { return &tally{t: t, codes: map[counter.Code]int{}} }

func (c *tally) send(n *clustertest.Node) {
	c.sending.Go(func() {
		reply := n.Increase(group, key, 1)
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case reply.OK():
			c.acknowledged++
		case reply.Definite:
			c.codes[reply.Code]++
		default:
			c.unknown++
		}
	})
}

func (c *tally) wait() { c.sending.Wait() }

// A transaction of Redis commands can be larger than a message between nodes. In the log, it would
// block all later changes.
func TestChangeThatCannotBeReplicatedIsRefused(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		o := counter.Operation{Kind: counter.Set, Group: "large"}
		for i := range rune(counter.GroupCountersMax) {
			o.Counters = append(o.Counters, counter.Counter{Key: strings.Repeat(string('à'+i), 128)})
		}
		m := &counter.Mutation{Batch: true, Operations: slices.Repeat([]counter.Operation{o}, counter.BatchOperationsMax)}
		for _, n := range c.Nodes() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := n.Process().Cluster().Propose(ctx, m)
			cancel()
			if !errors.Is(err, counter.BodyTooLarge) {
				t.Errorf("%s answers %v, want body_too_large", n.ID, err)
			}
			mustIncrease(t, n, 1)
		}
	})
}
