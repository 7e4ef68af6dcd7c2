package quota_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
)

// TestChargesFollowTheMemory compares the charge with the bytes that tally usage shows. No data may
// use twice its charge, and ordinary data must not be charged more than it uses.
func TestChargesFollowTheMemory(t *testing.T) {
	need.Slow(t)
	var r *rand.Rand
	random := func(length int) string {
		text := make([]byte, length)
		for i := range text {
			text[i] = byte('0' + r.IntN(43))
		}
		return string(text)
	}
	numbered := func(i int) string { return fmt.Sprint("t:a:post:", i) }
	timed := func(o counter.Operation) counter.Operation {
		o.Expiry = counter.Expiry{Rule: counter.ExpireAfter, Ms: inAnHour.Ms + r.Int64N(1000)}
		return o
	}
	long := "t:a:" + strings.Repeat("g", 120)
	for name, c := range map[string]struct {
		isOrdinary bool
		operation  func(i int) counter.Operation
	}{
		"groups":                 {true, func(i int) counter.Operation { return increase(numbered(i), "likes") }},
		"groups that expire":     {true, func(i int) counter.Operation { return timed(increase(numbered(i), "likes")) }},
		"groups with some keys":  {true, func(i int) counter.Operation { return increase(numbered(i/3), fmt.Sprint("key", r.IntN(5))) }},
		"numbered users":         {true, func(i int) counter.Operation { return contribution("t:a:1", "likes", fmt.Sprintf("user-%09d", i), 1) }},
		"random users":           {true, func(int) counter.Operation { return contribution("t:a:1", "likes", random(36), 1) }},
		"scores":                 {true, func(i int) counter.Operation { return contribution("t:a:1", "score", fmt.Sprint(i), 1+r.Int64N(1e6)) }},
		"one like for each post": {true, func(i int) counter.Operation { return contribution(numbered(i), "likes", "ann", 1) }},
		"presence": {true, func(i int) counter.Operation {
			return timed(contribution(numbered(i%10), "viewers", fmt.Sprint("u", i), 1))
		}},
		"holds":                  {true, func(i int) counter.Operation { return hold("t:a:1", "seats", fmt.Sprint("order-", i)) }},
		"one hold for each item": {true, func(i int) counter.Operation { return hold(numbered(i), "stock", "cart") }},
		"weeks of many tenants": {true, func(i int) counter.Operation {
			return increase(fmt.Sprintf("t:%c:week:%d", 'a'+i%20, i/140), fmt.Sprint("2027-day-", i/20))
		}},
		"holds on long items": {true, func(i int) counter.Operation { return hold(fmt.Sprintf("t:a:%036d:item:%d", 1, i), "stock", "cart") }},
		"likes on a long Redis key": {true, func(i int) counter.Operation {
			return contribution(counter.GroupOfKey(0, long+strings.Repeat("g", 250)), "value", fmt.Sprint("user-", i), 1)
		}},
		"weeks of tenants without quotas": {true, func(i int) counter.Operation {
			return increase(fmt.Sprintf("%c:a:week:%d", 't'-i%10, i/70), fmt.Sprint("2027-day-", i/10))
		}},
		"short keys that differ": {false, func(i int) counter.Operation { return increase(fmt.Sprint("t:a:", i), random(3)) }},
		"keys of two groups":     {false, func(i int) counter.Operation { return increase(fmt.Sprint("t:a:", i), fmt.Sprintf("%0120d", i/2)) }},
		"long keys that differ":  {false, func(i int) counter.Operation { return increase(fmt.Sprint("t:a:", i/20), random(128)) }},
		"long users":             {false, func(int) counter.Operation { return timed(contribution("t:a:1", "n", random(128), 1+r.Int64N(1<<40))) }},
		"long names in common": {false, func(i int) counter.Operation {
			return contribution(long, strings.Repeat("k", 128), strings.Repeat("u", 120)+fmt.Sprint(i), 1)
		}},
		"long groups with a like": {false, func(int) counter.Operation { return timed(contribution("t:a:"+random(124), random(3), "u", 1)) }},
		"long keys with a hold":   {false, func(i int) counter.Operation { return timed(hold(fmt.Sprint(long, i/20), random(128), "h")) }},
	} {
		for _, batch := range []int{1, 500} {
			r = rand.New(rand.NewPCG(1, 2))
			l := newLeader(map[string]uint64{"t:*:": 1 << 30})
			l.load(t, 3000/batch, func(i int) (list operations) {
				for j := range batch {
					list = append(list, c.operation(i*batch+j))
				}
				return list
			})
			for _, when := range []string{"as written", "after a snapshot"} {
				used, charge := l.bytes("t:a:"), l.totals().Of("t:a:")[0].Bytes
				t.Logf("%s, in batches of %d, %s: %.2f", name, batch, when, float64(charge)/float64(used))
				if used >= 2*charge || c.isOrdinary && charge > used {
					t.Errorf("%s, in batches of %d, %s: %d bytes are charged as %d", name, batch, when, used, charge)
				}
				l.restore(t, l.backup(t))
			}
		}
	}
}

func TestIDsAreChargedToTheirGroups(t *testing.T) {
	for name, group := range map[string]func(i int) string{
		"one group":   func(int) string { return "t:a:usage" },
		"many groups": func(i int) string { return fmt.Sprint("t:a:post:", i) },
		"long groups": func(i int) string { return fmt.Sprint("t:a:", i, strings.Repeat("g", 110)) },
	} {
		l := newLeader(map[string]uint64{"t:*:": 1 << 30})
		l.load(t, 2000, func(i int) operations {
			id := fmt.Sprint("id-", i)
			if i%2 == 0 {
				return operations{{Kind: counter.Once, Group: group(i), ID: id, Expiry: inAnHour}}
			}
			return operations{hold(group(i), "n", id), {Kind: counter.Confirm, Group: group(i), Hold: id}, deletion(group(i))}
		})
		if used, charge := int64(l.Bytes()), l.totals().Of("t:a:")[0].Bytes; charge < used*3/4 || charge > used {
			t.Errorf("%s: %d bytes are charged as %d", name, used, charge)
		}
	}
}

// Withdrawals leave the pages of the maps as empty as they can be.
func TestChargeAfterMostContributionsAreWithdrawn(t *testing.T) {
	l := newLeader(map[string]uint64{"t:*:": 1 << 30})
	for _, value := range []int64{1, 0} {
		l.load(t, 50, func(batch int) (list operations) {
			for i := 128 * batch; i < 128*(batch+1); i++ {
				if value == 1 || i%4 != 0 {
					list = append(list, contribution("t:a:"+strings.Repeat("g", 124), strings.Repeat("k", 128), fmt.Sprintf("%05d", i), value))
				}
			}
			return list
		})
	}
	if used, charge := l.bytes("t:a:"), l.totals().Of("t:a:")[0].Bytes; used >= 2*charge {
		t.Errorf("%d bytes are charged as %d", used, charge)
	}
}

func (l *leader) backup(t testing.TB) []byte {
	var snapshot bytes.Buffer
	if err := l.Backup(&snapshot); err != nil {
		t.Fatal(err)
	}
	return snapshot.Bytes()
}

func (l *leader) restore(t testing.TB, snapshot []byte) {
	if err := l.Restore(io.NopCloser(bytes.NewReader(snapshot))); err != nil {
		t.Fatal(err)
	}
}

// BenchmarkLoadSnapshot loads three million groups of 10,000 tenants, as a node does when it starts.
func BenchmarkLoadSnapshot(b *testing.B) {
	const tenants, groups = 10_000, 3_000_000
	source := newLeader(nil)
	source.load(b, groups/counter.BatchOperationsMax, func(batch int) (list operations) {
		for i := batch * counter.BatchOperationsMax; len(list) < counter.BatchOperationsMax; i++ {
			list = append(list, increase(fmt.Sprintf("tenant:%d:post:%d", i%tenants, i/tenants), "likes"))
		}
		return list
	})
	snapshot := source.backup(b)
	for name, setting := range map[string]map[string]uint64{"without quotas": nil, "with quotas": {"tenant:*:": 1 << 20}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				newLeader(setting).restore(b, snapshot)
			}
		})
	}
}

// BenchmarkDeleteManyContributions deletes a counter with a million contributions under a quota.
func BenchmarkDeleteManyContributions(b *testing.B) {
	l := newLeader(map[string]uint64{"t:*:": 1 << 30})
	l.load(b, 1000, func(batch int) (list operations) {
		for i := range 1000 {
			list = append(list, contribution("t:a:1", "likes", fmt.Sprint("user-", batch*1000+i), 1))
		}
		return list
	})
	refused := counter.Mutation{Batch: true, Operations: operations{deletion("t:a:1"), {Kind: counter.Confirm, Group: "t:a:1", Hold: "missing"}}}
	for b.Loop() { // the refusal brings the counter back
		if l.apply(&fsm.Command{Type: fsm.TypeMutation, Mutation: refused}) == nil {
			b.Fatal("the batch was applied")
		}
	}
}
