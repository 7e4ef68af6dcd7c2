package fsm_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
)

const (
	minuteMs = int64(time.Minute / time.Millisecond)
	hourMs   = 60 * minuteMs
	yearMs   = 365 * 24 * hourMs
)

// resetTime returns a new cluster with the state of n at nowMs. Its state has passed through a
// snapshot, whose loader verifies the indexes, the times and the state hash.
func resetTime(t *testing.T, n *node, nowMs int64, keepDeadlines bool) (_ *node, watermarkMs, unguardedMs int64) {
	t.Helper()
	source := newNode(t, fsm.Config{})
	restoreFrom(t, source, n)
	watermarkMs, unguardedMs, err := source.ResetTime(time.UnixMilli(nowMs), keepDeadlines)
	if err != nil {
		t.Fatal(err)
	}
	next := newNode(t, fsm.Config{})
	restoreFrom(t, next, source)
	wantEqualMachines(t, next.Machine, source.Machine)
	if got, want := next.NextDeadline(), source.NextDeadline(); got != want {
		t.Errorf("the next deadline is %d after loading, and %d before", got, want)
	}
	next.index, next.term = next.BeginCluster("new", fsm.Member{ID: "n1", Incarnation: "new"}, time.UnixMilli(nowMs))
	next.time = nowMs
	return next, watermarkMs, unguardedMs
}

// propose treats a command as a leader does.
func (n *node) propose(c fsm.Command) *fsm.Applied {
	if applied, known := n.Lookup(&c.Mutation); known {
		return applied
	}
	return n.apply(c)
}

// TestResetTimeFreesConfirmedIDs: a confirmed ID is refused for at most ten minutes, however far ahead
// the clock was. An ID that was free again may have an open hold, which must stay renewable.
func TestResetTimeFreesConfirmedIDs(t *testing.T) {
	for _, keep := range []bool{false, true} {
		old := newestNode(t, fsm.Config{})
		nowMs := old.time
		take := func(id string, ttlMs int64) counter.Operation { return held(id, ttlMs, increase("g", by("a", 1))) }
		old.apply(at(nowMs+yearMs-10*minuteMs, mutation(take("reused", 1), confirm("g", "reused"))))
		old.apply(at(nowMs+yearMs-1, mutation(take("paid", hourMs), confirm("g", "paid"))))
		old.apply(at(nowMs+yearMs, mutation(take("reused", hourMs))))
		n, _, _ := resetTime(t, old, nowMs, keep)

		if err := n.apply(at(nowMs, mutation(take("reused", hourMs)))).Err; err != nil {
			t.Errorf("the renewal of an open hold: %v", err)
		}
		wantCode(t, "a late heartbeat", n.apply(at(nowMs+10*minuteMs-1, mutation(take("paid", hourMs)))), counter.HoldConfirmed)
		if err := n.apply(at(nowMs+10*minuteMs, mutation(take("paid", hourMs)))).Err; err != nil {
			t.Errorf("after ten minutes: %v", err)
		}
	}
}

func TestResetTimeMovesDeadlines(t *testing.T) {
	for _, aheadMs := range []int64{8 * hourMs, yearMs} {
		for _, test := range []struct {
			name   string
			leftMs int64 // at the old log time
			keep   bool
			wantMs int64 // after the present
		}{
			{"a short time is doubled", 10 * minuteMs, false, 20 * minuteMs},
			{"the longest time that is doubled", aheadMs - 1, false, 2*aheadMs - 2},
			{"a distant deadline stays", aheadMs + 1, false, 2*aheadMs + 1},
			{"a kept deadline", 10 * minuteMs, true, aheadMs + 10*minuteMs},
			{"what has expired stays expired", 0, false, 0},
			{"what has expired is not kept", 0, true, 0},
		} {
			t.Run(fmt.Sprint(aheadMs, test.name), func(t *testing.T) {
				old := newestNode(t, fsm.Config{})
				nowMs := old.time
				ttl := test.leftMs + 1
				old.apply(at(nowMs+aheadMs-1, mutation(
					set("plain", by("n", 1)),
					expiring(ttl, set("quota", by("calls", 3))),
					held("cart", ttl, decrease("item", by("stock", 2))),
					expiring(ttl, contribute("ann", "room", by("online", 1))),
					contribute("bob", "room", by("online", 1)),
					once("orders", "7", ttl),
				)))
				old.apply(at(nowMs+aheadMs, mutation(set("plain", by("n", 2)))))
				n, _, _ := resetTime(t, old, nowMs, test.keep)

				want := old.Contents()
				want.ClusterID, want.Index, want.TimeMs = "new", n.index, nowMs
				if got := n.Contents(); got != want {
					t.Errorf("got %+v, want %+v", got, want)
				}
				valuesAt := func(timeMs int64) string {
					n.apply(at(timeMs, expireUpTo(100)))
					return fmt.Sprint(n.Read("plain", nil).Counters, n.Read("quota", nil).Counters, n.Read("item", nil).Counters, n.Read("room", nil).Counters)
				}
				if test.wantMs > 0 {
					if got := valuesAt(nowMs + test.wantMs - 1); got != "[{n 2}] [{calls 3}] [{stock -2}] [{online 2}]" {
						t.Errorf("before the deadline: %s", got)
					}
				}
				if got := valuesAt(nowMs + test.wantMs); got != "[{n 2}] [] [{stock 0}] [{online 1}]" {
					t.Errorf("at the deadline: %s", got)
				}
				if idMs := nowMs + aheadMs + test.leftMs; n.TimeMs() < idMs {
					wantCode(t, "an ID before its old deadline", n.apply(at(idMs-1, mutation(once("orders", "7", 1)))), counter.AlreadyApplied)
				}
			})
		}
	}
}

func TestResetTimeKeepsTheLastDeadline(t *testing.T) {
	old := newestNode(t, fsm.Config{})
	old.apply(at(old.time+yearMs, mutation(expiring(math.MaxInt64, set("g", by("n", 1))))))
	if n, _, _ := resetTime(t, old, old.time, false); n.NextDeadline() != math.MaxInt64 {
		t.Errorf("the counter expires at %d", n.NextDeadline())
	}
}

func TestRefusedResetChangesNothing(t *testing.T) {
	n := newNode(t, fsm.Config{})
	nowMs := n.time
	n.apply(at(nowMs+hourMs, under(uuidv7(nowMs+hourMs, 1), mutation(increase("g", by("n", 1))))))
	before := summary(n.Machine)
	for toMs, want := range map[int64]string{nowMs: "raise the old cluster to level 6", nowMs + hourMs: "correct the clock", 0: "correct the clock"} {
		if _, _, err := n.ResetTime(time.UnixMilli(toMs), false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("to %d: got %v, want %q", toMs, err, want)
		}
	}
	if after := summary(n.Machine); after != before {
		t.Errorf("got %s, want %s", after, before)
	}
}

// TestNoKeyCountsTwiceAfterAReset writes with keys of every sort before and after the clock jumps
// ahead. It then resets the time, and retries each write at once, and around the key's own timestamp.
func TestNoKeyCountsTwiceAfterAReset(t *testing.T) {
	for seed := range uint64(need.ByTier(18, 120)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { retryAfterReset(t, seed) })
	}
}

func retryAfterReset(t *testing.T, seed uint64) {
	type write struct {
		command fsm.Command
		timed   bool
		timeMs  int64 // of a UUIDv7
		stored  bool  // the old cluster still has its result
	}
	r := rand.New(rand.NewPCG(seed, 0))
	aheadMs := []int64{3 * minuteMs, 8 * hourMs, yearMs}[seed%3]
	old := newestNode(t, fsm.Config{})
	if seed%2 == 0 { // a table that evicts early
		old.Machine = fsm.NewMachineWithin(fsm.Config{}, fsm.Limits{Entries: 10, ResultBytes: 1 << 20, AgedPerCommand: 2})
		old.apply(raise(fsm.HighestLevel))
	}
	nowMs, stepMs := old.time, []int64{100, 5000, 60_000}[r.IntN(3)]
	var writes []write
	for i := range 80 {
		nowMs += r.Int64N(stepMs)
		logTimeMs := nowMs
		if i >= 40 {
			logTimeMs += aheadMs
		}
		w, key := write{timed: r.IntN(4) > 0}, fmt.Sprint("key", i)
		if w.timed {
			w.timeMs = []int64{nowMs, logTimeMs}[r.IntN(2)] + r.Int64N(2*minuteMs) - minuteMs
			key = uuidv7(w.timeMs, uint32(i))
		}
		w.command = under(key, mutation(increase(fmt.Sprint("g", i), by("n", 1))))
		if old.propose(at(logTimeMs, w.command)).Err == nil {
			writes = append(writes, w)
		}
	}
	for i := range writes {
		applied, known := old.Lookup(&writes[i].command.Mutation)
		writes[i].stored = known && applied.Err == nil
	}
	n, watermarkMs, unguardedMs := resetTime(t, old, nowMs, false)
	if watermarkMs > nowMs+minuteMs {
		t.Fatalf("new keys are refused for %d ms", watermarkMs-nowMs)
	}

	for timeMs, fresh := nowMs, uint32(1000); timeMs < nowMs+aheadMs+30*minuteMs; timeMs, fresh = timeMs+1+r.Int64N(minuteMs), fresh+1 {
		if timeMs > nowMs+15*minuteMs { // no key has a timestamp in between
			timeMs = max(timeMs, nowMs+aheadMs-45*minuteMs)
		}
		if r.IntN(2) == 0 {
			n.apply(at(timeMs, expireUpTo(100)))
		}
		for _, w := range writes {
			isUnguarded := w.timed && !w.stored && w.timeMs > nowMs+minuteMs
			if isUnguarded && w.timeMs > unguardedMs {
				t.Fatalf("the evicted key %s is not reported", w.command.Mutation.IdempotencyKey)
			}
			// As in any cluster, a key without a timestamp protects only while it is stored.
			if isUnguarded || !w.timed && (!w.stored || timeMs > nowMs) {
				continue
			}
			got := n.propose(at(timeMs, w.command))
			if !got.Result.Replayed && codeOf(got) != counter.IdempotencyKeyExpired {
				t.Fatalf("%d ms after the reset, the key %s got %+v", timeMs-nowMs, w.command.Mutation.IdempotencyKey, got)
			}
		}
		if got := n.propose(at(timeMs, under(uuidv7(timeMs, fresh), mutation(increase("fresh", by("n", 1)))))); got.Err != nil && timeMs > watermarkMs {
			t.Fatalf("%d ms after the reset, a new key got %v", timeMs-nowMs, got.Err)
		}
	}
	n.apply(at(n.TimeMs(), expireUpTo(100)))
	if left := n.Contents().IDs; left != 0 {
		t.Errorf("%d keys are kept for ever", left)
	}
}

// A client that is told that its key is too old can repeat the write with a new key.
func TestKeyRefusedBeforeAResetStaysRefused(t *testing.T) {
	old := newestNode(t, fsm.Config{})
	nowMs := old.time
	write := under(uuidv7(nowMs-1000, 1), mutation(increase("g", by("n", 1))))
	wantCode(t, "before", old.propose(at(nowMs+8*hourMs, write)), counter.IdempotencyKeyExpired)
	n, _, _ := resetTime(t, old, nowMs, false)
	wantCode(t, "after", n.propose(write), counter.IdempotencyKeyExpired)
}
