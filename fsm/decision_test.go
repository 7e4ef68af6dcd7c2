package fsm_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
)

func newDecidingNode(t *testing.T) *node {
	n := newNode(t, fsm.Config{})
	n.apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: "c", Level: fsm.DecisionLevel})
	return n
}

// decided returns a command whose premise is the present state of the group "g".
func (n *node) decided(aspect counter.Aspect, operations ...counter.Operation) fsm.Command {
	c, found := mutation(operations...), n.Read("g", nil)
	c.Mutation.Decision = &counter.Decision{Premises: []counter.Premise{{Group: "g", Aspect: aspect, Digest: found.Digest(aspect)}}}
	return c
}

func expiringAt(ms int64, o counter.Operation) counter.Operation {
	o.Expiry = counter.Expiry{Rule: counter.ExpireAt, Ms: ms}
	return o
}

func TestPremises(t *testing.T) {
	for name, test := range map[string]struct {
		between func(n *node)
		refuted counter.Aspect // the first aspect that no longer holds
	}{
		"another group":  {func(n *node) { n.mutate(set("h", by("a", 2))) }, counter.AspectRevision + 1},
		"the same value": {func(n *node) { n.mutate(set("g", by("a", 1))) }, counter.AspectRevision},
		"another value":  {func(n *node) { n.mutate(set("g", by("a", 2))) }, counter.AspectValues},
		"a new counter":  {func(n *node) { n.mutate(set("g", by("b", 0))) }, counter.AspectShape},
		"another expiry": {func(n *node) { n.mutate(expiringAt(n.time+500, set("g", by("a", 1)))) }, counter.AspectShape},
		"its expiry":     {func(n *node) { n.time += 100 }, counter.AspectShape},
	} {
		for aspect := counter.AspectShape; aspect <= counter.AspectRevision; aspect++ {
			n := newDecidingNode(t)
			n.mutate(expiringAt(n.time+100, set("g", by("a", 1))))
			c := n.decided(aspect, set("effect", by("a", 1)))
			test.between(n)
			err := n.apply(c).Err
			if holds := aspect < test.refuted; holds != (err == nil) || holds != (n.Read("effect", nil).Counters != nil) {
				t.Errorf("aspect %d after %s: %v", aspect, name, err)
			}
		}
	}
}

func TestDecisionsCountOnce(t *testing.T) {
	n := newDecidingNode(t)
	once := func(request byte, reply string, amount int64) fsm.Command {
		c := n.decided(counter.AspectValues, increase("g", by("a", amount)))
		c.Mutation.IdempotencyKey, c.Mutation.Decision.Request, c.Mutation.Decision.Reply = "key", counter.Digest{request}, reply
		return c
	}
	refuted := once(1, "never", 5)
	n.mutate(set("g", by("a", 1)))
	if err := n.apply(refuted).Err; err == nil || err.Code != counter.RevisionMismatch {
		t.Fatalf("a refuted decision: %v", err)
	}
	reply := strings.Repeat("r", 64<<10)
	if applied := n.apply(once(1, reply, 1)); applied.Err != nil || applied.Result.Replayed {
		t.Fatalf("the next run: %+v", applied)
	}
	if err := n.Restore(io.NopCloser(bytes.NewReader(persist(t, n.Machine)))); err != nil {
		t.Fatal(err)
	}
	if applied := n.apply(once(1, "other", 7)); !applied.Result.Replayed || applied.Result.Reply != reply {
		t.Errorf("a retry: %.200v", applied)
	}
	if err := n.apply(once(2, "", 1)).Err; err == nil || err.Code != counter.IdempotencyKeyReused {
		t.Errorf("another request: %v", err)
	}
	wantReading(t, n, "g", n.index-2, by("a", 2))
}

// TestRefusedDecisionStaysRefused: its sender has learned that nothing was changed, so a delayed attempt
// with the same key must not be applied after the hold has ended.
func TestRefusedDecisionStaysRefused(t *testing.T) {
	n := newestNode(t, fsm.Config{})
	n.mutate(held("cart", hour, increase("g", by("a", 1))))
	reset := under("key", n.decided(counter.AspectShape, set("g", by("a", 30))))
	first := n.apply(reset)
	wantCode(t, "during the hold", first, counter.CounterInUse)
	n.mutate(release("g", "cart"))
	restored := newNode(t, fsm.Config{})
	restoreFrom(t, restored, n)

	retry := reset.Mutation
	retry.Operations = nil // the leader looks for the key before it runs the program
	stored, known := restored.Lookup(&retry)
	if !known {
		t.Fatal("the refusal is not stored")
	}
	for _, applied := range []*fsm.Applied{stored, n.apply(reset)} {
		if err := applied.Err; err == nil || err.Code != counter.CounterInUse || !err.Replayed || err.Revision != first.Err.Revision {
			t.Errorf("a retry gets %+v, want the error of revision %d", applied, first.Err.Revision)
		}
	}
}

func TestInheritedExpiry(t *testing.T) {
	n := newDecidingNode(t)
	inherit := func(key string) int64 {
		o := increase("g", by(key, 1))
		o.Inherit = true
		return n.mutate(o).Result.Outcomes[0].Expires[key]
	}
	at := n.time + 1000
	n.mutate(expiringAt(at, set("g", by("m", 1))))
	if before, after := inherit("a"), inherit("z"); before != at || after != at {
		t.Errorf("new counters expire at %d and %d, want %d", before, after, at)
	}
	n.mutate(increase("g", by("permanent", 1)))
	if got := inherit("b"); got != 0 {
		t.Errorf("without a shared expiry, a new counter expires at %d", got)
	}
}

func TestKeysOfRedis(t *testing.T) {
	n := newDecidingNode(t)
	for i := range 200 {
		longest := counter.GroupOfKey(15, fmt.Sprintf("%s%03d", strings.Repeat("\xff", counter.RedisKeyBytesMax-3), i))
		n.mutate(expiringAt(n.time+1000, set(longest, by("a", 1))), set(counter.GroupOfKey(i%2, "k"), by("a", 1)))
	}
	counts := func() string { all := n.CountKeys(); return fmt.Sprint(all[0], all[1], all[15]) }
	before := counts()
	if err := n.Restore(io.NopCloser(bytes.NewReader(persist(t, n.Machine)))); err != nil {
		t.Fatal(err)
	}
	if listed := len(n.List("", "", 1000, false).Groups); before != "{1 0} {1 0} {200 200}" || counts() != before || listed != 202 {
		t.Errorf("the counts are %s, and after a restore %s with %d groups", before, counts(), listed)
	}
	n.time += 1000
	n.apply(fsm.Command{Type: fsm.TypeExpire, ExpireMax: 1000})
	if n.mutate(remove("k", "a")); counts() != "{0 0} {1 0} {0 0}" {
		t.Errorf("in the end, the counts are %s", counts())
	}
}
