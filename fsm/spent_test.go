package fsm_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/metrictest"
)

// spendingNode returns a node of level 9 whose table has one entry.
func spendingNode(t testing.TB, config fsm.Config, spentMax int) *node {
	n := newNode(t, fsm.Config{})
	n.Machine = fsm.NewMachineWithin(config, fsm.Limits{Entries: 1, ResultBytes: 100, AgedPerCommand: 256, Spent: spentMax})
	n.apply(raise(9))
	return n
}

func payment(key string) fsm.Command { return under(key, mutation(increase("g", by("a", 1)))) }

// withSpentKeys returns a node that has evicted order-1 to order-3, and has refused a key from the future.
func withSpentKeys(t testing.TB) *node {
	n := spendingNode(t, fsm.Config{}, 0)
	n.apply(payment("order-1"))
	n.time += 3 * minute
	for _, key := range []string{"order-2", "order-3", "order-4", uuidv7(n.time+5*minute, 1)} {
		n.apply(payment(key))
	}
	return n
}

func TestSpentKeysLastTenToTwelveMinutes(t *testing.T) {
	for offsetMs := int64(0); offsetMs < 2*minute; offsetMs += 7 * second {
		n := spendingNode(t, fsm.Config{}, 0)
		madeMs := n.time + offsetMs
		n.apply(at(madeMs, payment("order-17")))
		n.apply(at(madeMs+1, payment(uuidv7(madeMs+1, 1))))
		wantCode(t, "another caller's key", n.apply(at(madeMs+1, from("bob", payment("order-17")))), "")
		wantExpired(t, n.apply(at(madeMs+10*minute, payment("order-17"))), madeMs+10*minute)
		wantCode(t, "after twelve minutes", n.apply(at(madeMs+12*minute, payment("order-17"))), "")
	}
}

func TestRefusalOfAKeyFromTheFutureIsFinal(t *testing.T) {
	for aheadMs, want := range map[int64]counter.Code{
		minute + 1: counter.IdempotencyKeyExpired, 11 * minute: counter.IdempotencyKeyExpired, 11*minute + 1: "",
	} {
		n := spendingNode(t, fsm.Config{}, 0)
		nowMs := n.time
		like := payment(uuidv7(nowMs+aheadMs, 1))
		wantExpired(t, n.apply(at(nowMs, like)), nowMs)
		restoreFrom(t, newNode(t, fsm.Config{}), n)
		for _, laterMs := range []int64{aheadMs - minute, aheadMs + 10*minute - 1} {
			wantCode(t, fmt.Sprint(aheadMs, " ms ahead, after ", laterMs), n.apply(at(nowMs+laterMs, like)), want)
		}
	}
}

func TestSpentKeysAreLimited(t *testing.T) {
	registry := prometheus.NewRegistry()
	n := spendingNode(t, fsm.Config{Registerer: registry}, 8)
	n.time = time.Now().UnixMilli() // the metric of early evictions reads the clock
	ofUser := func(key string) fsm.Command {
		c := payment(key)
		c.Mutation.Limited = true
		return c
	}
	wantNoRoom := func(c fsm.Command) {
		t.Helper()
		if err := n.propose(c).Err; err == nil || err.Code != counter.Overloaded || err.Revision != 0 || err.RetryAfter == 0 {
			t.Errorf("%s: %+v, want a temporary refusal without a revision", c.Mutation.IdempotencyKey, err)
		}
	}
	for i := range 6 {
		wantCode(t, "a user", n.propose(ofUser(fmt.Sprint("like-", i))), "")
		if age := metrictest.Value(t, registry, "tally_fsm_idempotency_early_eviction_age_seconds"); (age > 0) != (i >= 4) {
			t.Errorf("with %d of 8 keys, the reported age is %v", i+1, age)
		}
	}
	wantNoRoom(ofUser("like-6"))
	wantNoRoom(ofUser(uuidv7(n.time+2*minute, 1)))
	wantCode(t, "a service", n.propose(payment("order-1")), "")
	last := n.propose(payment("order-2"))
	wantNoRoom(payment("order-3"))
	wantApplied(t, "a retry", n.propose(payment("order-2")), replayOf(last))
	wantCode(t, "a user's UUIDv7", n.propose(ofUser(uuidv7(n.time+1, 2))), "")
	if spent := metrictest.Value(t, registry, "tally_fsm_idempotency_spent_keys"); spent != 8 {
		t.Errorf("%v keys are spent, want 8", spent)
	}
	n.time += 12 * minute
	wantCode(t, "the refused write, later", n.propose(payment("order-3")), "")
	if value := n.Read("g", nil).Counters[0].Value; value != 10 {
		t.Errorf("%d writes have counted, want 10", value)
	}
}

func TestResetTimeKeepsSpentKeys(t *testing.T) {
	for _, aheadMs := range []int64{minute, yearMs} {
		old := withSpentKeys(t)
		nowMs := old.time - aheadMs
		n, _, _ := resetTime(t, old, nowMs, false)
		wantExpired(t, n.apply(at(nowMs+7*minute, payment("order-1"))), nowMs+7*minute)
		wantExpired(t, n.apply(at(nowMs+10*minute, payment("order-2"))), nowMs+10*minute)
		wantCode(t, "after twelve minutes", n.apply(at(nowMs+12*minute, payment("order-2"))), "")
	}
}

func TestSnapshotBytesOfSpentKeys(t *testing.T) {
	golden(t, "snapshot-v9-spent", persist(t, withSpentKeys(t).Machine))
}

func TestSpentKeysSpanSections(t *testing.T) {
	const keys = 33_000 // a section has 32,767
	n := spendingNode(t, fsm.Config{}, 0)
	for i := range keys {
		n.apply(at(n.time, payment(fmt.Sprint("order-", i))))
	}
	late := newNode(t, fsm.Config{})
	restoreFrom(t, late, n)
	for i := range keys {
		c := payment(fmt.Sprint("order-", i))
		if _, known := late.Lookup(&c.Mutation); !known {
			t.Fatalf("order-%d is forgotten", i)
		}
	}
}

const spentSection = 9

// withSpentSection returns a snapshot of n that has content as its only section of spent keys.
func withSpentSection(t testing.TB, n *node, level uint32, content string) []byte {
	data := persist(t, n.Machine)
	var sections []section
	for at := 12; at < len(data)-32; {
		end := at + 9 + int(binary.BigEndian.Uint32(data[at+1:]))
		sections, at = append(sections, section{data[at], string(data[at+9 : end])}), end
	}
	sections = slices.DeleteFunc(sections, func(s section) bool { return s.kind == spentSection })
	at := slices.IndexFunc(sections, func(s section) bool { return s.kind > spentSection })
	return assemble(level, slices.Insert(sections, at, section{spentSection, content})...)
}

// spentDeadline returns the encoded deadline that is a number of steps after the start of a test's log.
func spentDeadline(steps int64) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(1_699_999_920_000+steps*2*minute)))
}

func TestWrongSpentKeys(t *testing.T) {
	n := spendingNode(t, fsm.Config{}, 0)
	for _, c := range []struct {
		level         uint32
		content, want string
	}{
		{8, spentDeadline(1) + "aaaaaaaa", "a section of kind 9"},
		{9, spentDeadline(1) + "aaaaaaaa", "state hash"},
		{9, spentDeadline(0) + "aaaaaaaa", "have the deadline"},
		{9, spentDeadline(13) + "aaaaaaaa", "have the deadline"},
		{9, spentDeadline(1)[:7] + "\x01aaaaaaaa", "have the deadline"},
		{9, spentDeadline(1), "no spent keys"},
		{9, spentDeadline(1) + "aaaaaaaaaaaaaaaa", "out of order"},
		{9, spentDeadline(1) + "aaaaaaaab", "malformed"},
	} {
		err := restore(fsm.NewMachine(fsm.Config{}), withSpentSection(t, n, c.level, c.content))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %q", c.content, err, c.want)
		}
	}
}

func FuzzSpentKeys(f *testing.F) {
	n := spendingNode(f, fsm.Config{}, 0)
	n.apply(payment("order-1"))
	n.apply(payment("order-2"))
	data := persist(f, n.Machine)
	at := bytes.Index(data, []byte(spentDeadline(6)))
	f.Add(string(data[at : at+16]))
	f.Add(spentDeadline(1) + "aaaaaaaabbbbbbbb")
	f.Fuzz(func(t *testing.T, content string) {
		changed := withSpentSection(t, n, 9, content)
		if err := restore(fsm.NewMachine(fsm.Config{}), changed); (err == nil) != bytes.Equal(changed, data) {
			t.Fatalf("%q: %v", content, err)
		}
	})
}
