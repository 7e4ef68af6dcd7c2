package fsm_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/fsm"
	"tally/internal/testkit/metrictest"
)

// Only a key without a timestamp can count twice, so only its early eviction is reported.
func TestEarlyEvictionIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		n := newNode(t, fsm.Config{})
		n.Machine = fsm.NewMachineWithin(fsm.Config{Registerer: registry}, fsm.Limits{Entries: 1, ResultBytes: 100, AgedPerCommand: 256})
		n.time = time.Now().UnixMilli()
		for i, step := range []struct {
			wait    time.Duration
			key     string // "" is a new UUIDv7
			wantAge float64
		}{
			{time.Second, "", 0},
			{time.Second, "bare", 0},
			{10 * time.Minute, "after its time", 0},
			{28 * time.Second, "", 28},
			{10*time.Minute - time.Millisecond, "", 28},
			{time.Millisecond, "", 0},
		} {
			time.Sleep(step.wait) // virtual
			now := time.Now().UnixMilli()
			if step.key == "" {
				step.key = uuidv7(now, uint32(i))
			}
			if applied := n.apply(at(now, under(step.key, mutation(increase("g", by("a", 1)))))); applied.Err != nil {
				t.Fatal(applied.Err)
			}
			if age := metrictest.Value(t, registry, "tally_fsm_idempotency_early_eviction_age_seconds"); age != step.wantAge {
				t.Errorf("step %d: the age is %v, want %v", i, age, step.wantAge)
			}
		}
	})
}

// TestLifetimesOfKeys: a late retry with a UUIDv7 is refused, so only other keys need to be kept for a day.
func TestLifetimesOfKeys(t *testing.T) {
	for level, lifetimeMs := range map[fsm.Level]int64{7: 10 * minute, 8: 24 * hour} {
		n := newNode(t, fsm.Config{})
		n.apply(at(500, raise(level)))
		order := under("order-17", mutation(increase("g", by("a", 1))))
		first := n.apply(at(1000, order))
		for _, timeMs := range []int64{999, 1001} {
			n.apply(at(1000, under(uuidv7(timeMs, 1), mutation(increase("g", by("b", 1))))))
		}
		data := persist(t, n.Machine)
		if level == 8 {
			golden(t, "snapshot-v8-keys", data)
		}
		n.Machine = fsm.NewMachine(fsm.Config{})
		if err := restore(n.Machine, data); err != nil {
			t.Fatal(err)
		}
		n.apply(at(1001+10*minute, expireUpTo(1)))
		if entries, _ := n.Remembered(); entries != int(level)-7 {
			t.Errorf("level %d: %d keys are remembered after ten minutes", level, entries)
		}
		if level == 8 {
			wantApplied(t, "just in time", n.apply(at(999+lifetimeMs, order)), replayOf(first))
		}
		if late := n.apply(at(1000+lifetimeMs, order)); late.Err != nil || late.Result.Replayed {
			t.Errorf("level %d: after the key's lifetime, the retry gets %+v", level, late)
		}
	}
}

// TestNoKeyGoesSoonerAtLevel8 sends the same requests to tables that are nearly always full.
func TestNoKeyGoesSoonerAtLevel8(t *testing.T) {
	for seed := range uint64(schedules) {
		var nodes [2]*node
		for i := range nodes {
			nodes[i] = &node{Machine: fsm.NewMachineWithin(fsm.Config{}, fsm.Limits{Entries: 8, ResultBytes: 20, AgedPerCommand: 256}), t: t, term: 1}
			nodes[i].apply(at(1, raise(fsm.Level(7+i))))
		}
		requests, steps := schedule(seed)
		var sent []fsm.Command
		for _, s := range steps {
			if s.kind != attempts || s.at != len(sent) {
				continue
			}
			sent = append(sent, requests[s.at].command(s.timeMs))
			nodes[0].apply(sent[s.at])
			nodes[1].apply(sent[s.at])
			for i := range sent {
				before, known := nodes[0].Lookup(&sent[i].Mutation)
				now, stillKnown := nodes[1].Lookup(&sent[i].Mutation)
				if known && (!stillKnown || codeOf(now) != codeOf(before)) {
					t.Fatalf("seed %d: the retry of request %d gets %+v at level 7, and %+v at level 8", seed, i, before, now)
				}
			}
		}
	}
}
