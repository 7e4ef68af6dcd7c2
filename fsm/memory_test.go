package fsm_test

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
)

// TestStateDoesNotKeepCommands changes one counter with each of many large commands. If names in
// the state were substrings of a command, they would keep all of it in memory.
func TestStateDoesNotKeepCommands(t *testing.T) {
	const commands, operations = 100, 500
	n := newNode(t, fsm.Config{})
	before := heapBytes()
	sent := 0
	for range 2 { // groups that are new, and groups that are known
		for i := range commands {
			list := []counter.Operation{increase(fmt.Sprint("g", i), by(fmt.Sprint("k", i), 1))}
			for range operations {
				list = append(list, remove(strings.Repeat("x", counter.GroupBytesMax)))
			}
			entry := n.entry(mutation(list...))
			sent += len(entry.Data)
			if applied := n.Apply(entry).(*fsm.Applied); applied.Err != nil {
				t.Fatal(applied.Err)
			}
		}
	}
	if kept := int64(heapBytes()) - int64(before); kept > int64(sent/20) {
		t.Errorf("%d bytes are kept after %d bytes of commands", kept, sent)
	}
	runtime.KeepAlive(n)
}

// TestBytes compares Bytes with the memory that the state really takes.
func TestBytes(t *testing.T) {
	need.Slow(t)
	for name, key := range map[string]func(group int) string{
		"equal keys":     func(int) string { return "likes" },
		"different keys": func(group int) string { return fmt.Sprint("likes of ", group) },
		"long keys":      func(group int) string { return fmt.Sprint(strings.Repeat("x", 100), group) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, fsm.Config{})
			n.mutate(set("g", by("a", 1))) // allocates buffers
			before, counted := heapBytes(), n.Bytes()
			for i := range 50_000 {
				n.mutate(set(fmt.Sprint("room:", i), by(key(i), int64(i))))
			}
			taken, counted := heapBytes()-before, n.Bytes()-counted
			if counted < taken/2 || counted > taken*3/2 {
				t.Errorf("%d bytes are counted, and %d taken", counted, taken)
			}
			t.Logf("%d bytes are counted, and %d taken", counted, taken)
			runtime.KeepAlive(n)
		})
	}
}

// TestSharedKeysDoNotHideMemory: groups share their list of keys until they lose different keys.
// That needs memory, and a full state does not prevent it.
func TestSharedKeysDoNotHideMemory(t *testing.T) {
	const groups = 1000
	n := newNode(t, fsm.Config{})
	long := twentyCounters()
	for i := range long {
		long[i].Key += strings.Repeat("😀", 100)
	}
	for g := range groups {
		n.mutate(set(fmt.Sprint(g), long...))
	}
	before := n.Bytes()
	for g := range groups {
		for i, c := range long {
			if g&(1<<i) != 0 {
				n.mutate(remove(fmt.Sprint(g), c.Key))
			}
		}
	}
	if after := n.Bytes(); after > 4*before {
		t.Errorf("deletes made the state grow from %d to %d bytes", before, after)
	}
}

// TestDeletedGroupsFreeTheirMemory: a user can choose IDs that fall into one shard. If shards kept
// their memory, each of them could grow to the limit of the whole state in turn.
func TestDeletedGroupsFreeTheirMemory(t *testing.T) {
	need.Slow(t)
	n := newNode(t, fsm.Config{})
	n.mutate(set("g", by("a", 1))) // allocates buffers
	before := heapBytes()
	const groups = 200_000
	for i := range groups {
		n.mutate(set(fmt.Sprint(i), by("a", 1)))
	}
	counted := int64(n.Bytes())
	for i := range groups {
		if i%100 != 0 {
			n.mutate(remove(fmt.Sprint(i), "a"))
		}
	}
	if kept := int64(heapBytes()) - int64(before); kept > counted/10 {
		t.Errorf("%d of %d bytes are kept for 1%% of the groups", kept, counted)
	}
	runtime.KeepAlive(n)
}

// TestRefusedBatchesKeepNoMemory: the ID of a group shares a string with its counters. A restored
// group must not keep the counters of the refused change through its ID.
func TestRefusedBatchesKeepNoMemory(t *testing.T) {
	need.Slow(t)
	n := newNode(t, fsm.Config{})
	large := twentyCounters()
	for i := range large {
		large[i].Value = math.MaxInt64
	}
	n.mutate(set("g", large...)) // allocates buffers
	before := heapBytes()
	for i := range 50_000 {
		grow := set(fmt.Sprint(i), large...)
		grow.Expiry = counter.Expiry{Rule: counter.ExpireAt, Ms: 1 << 47}
		n.mutate(set(grow.Group, by(large[0].Key, 1)))
		if n.mutate(grow, increase("g", large[0])).Err == nil {
			t.Fatal("the batch was applied")
		}
	}
	if taken := heapBytes() - before; taken > 2*n.Bytes() {
		t.Errorf("%d bytes are counted, and %d taken", n.Bytes(), taken)
	}
	runtime.KeepAlive(n)
}

// allocationsOf returns how often a call of f allocates.
func allocationsOf(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs
}

// TestIdempotencyMemory fills a table with 1/32 of the real limits, with the keys that take the most
// memory, and lets it evict.
func TestIdempotencyMemory(t *testing.T) {
	need.Slow(t)
	const part = 32
	n := newNode(t, fsm.Config{})
	n.Machine = fsm.NewMachineWithin(fsm.Config{}, fsm.Limits{Entries: 1 << 20 / part, ResultBytes: fsm.IdempotencyResultBytesMax / part})
	n.apply(raise(fsm.HighestLevel))
	counters := twentyCounters()[:16]
	for i := range counters {
		counters[i].Value = 1 << 50 // 8 bytes, so that both limits are reached
	}
	n.mutate(set("g", counters...))
	for i := range counters {
		counters[i].Value = 1
	}
	before := heapBytes()
	for i := range 3 << 19 / part {
		n.time = n.time - 1 + int64(i%100/99) // 100 keys in each millisecond
		n.apply(under(fmt.Sprint("key-", i), mutation(increase("g", counters...))))
	}
	taken := (heapBytes() - before) * part
	if taken > fsm.IdempotencyMemoryBytes*11/10 || taken < fsm.IdempotencyMemoryBytes*3/4 {
		t.Errorf("a full table takes %d MiB, and %d MiB are expected", taken>>20, fsm.IdempotencyMemoryBytes>>20)
	}
	t.Logf("a full table takes %d MiB", taken>>20)
	runtime.KeepAlive(n)
}
