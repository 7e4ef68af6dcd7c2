package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/state/quota"
	"tally/internal/testkit/need"
)

// TestTotalsEqualARecount applies random commands, and compares the running totals after each one with
// those of a state that was loaded from a snapshot. Some counters have more than manyShares.
func TestTotalsEqualARecount(t *testing.T) {
	rules := quota.NewRules(map[string]uint64{"t:*:": 4096, "t:": 1 << 20, "t:a:1": 1024})
	ids := []string{"t:a:1", "t:a:2", "t:a:10", "t:b:1", "t:bb:", "t:x", "other", "t:b:" + strings.Repeat("long", 31), counter.GroupOfKey(0, "t:b:"+strings.Repeat("long", 250))}
	describe := func(s *state) (text string) {
		for _, id := range ids {
			text += fmt.Sprintln(s.totals.Of(id))
		}
		return text + fmt.Sprint(s.totals.Fullest(), len(s.totals.NearlyFull()))
	}
	refused, large := 0, 0
	for seed := range need.ByTier[uint64](1, 4) {
		r := rand.New(rand.NewPCG(seed, 7))
		s := newState(productLimits())
		s.level = HighestLevel
		s.setQuotas(rules)
		for index := range uint64(600) {
			s.advance(index+1, 1)
			c := randomCharged(r, index, ids)
			if s.apply(&c, nil).Err != nil {
				refused++
			}
			large += len(s.holds.large) + len(s.contributions.large)
			loaded, err := readState(bytes.NewReader(written(t, s)), productLimits(), HighestLevel)
			if err != nil {
				t.Fatal(err)
			}
			loaded.setQuotas(rules)
			if got, want := describe(s), describe(loaded); got != want {
				t.Fatalf("seed %d, after %+v, the totals are\n%s\nand a recount gives\n%s", seed, c, got, want)
			}
			if r.IntN(50) == 0 {
				s = loaded
			}
		}
		for _, id := range ids {
			s.apply(&Command{Type: TypeMutation, Mutation: counter.Mutation{Operations: []counter.Operation{{Kind: counter.Delete, Group: id, All: true}}}}, nil)
		}
		s.apply(&Command{Type: TypeExpire, TimeMs: s.timeMs + 2*lapsedMs}, nil) // the IDs
		if left := s.totals.Of("t:")[0].Bytes; left != 0 || len(s.holds.large)+len(s.contributions.large) != 0 {
			t.Errorf("seed %d: an empty state is charged %d bytes, and remembers %v and %v", seed, left, s.holds.large, s.contributions.large)
		}
	}
	if refused < 20 || large < 20 {
		t.Errorf("%d commands were refused, and %d saw a large counter: the test does not test", refused, large)
	}
}

// randomCharged returns an expiry, or a mutation with any kind of operation on few counters.
func randomCharged(r *rand.Rand, index uint64, ids []string) Command {
	c := randomMutation(r, index)
	if r.IntN(10) == 0 {
		return Command{Type: TypeExpire, TimeMs: c.TimeMs, ExpireMax: 50}
	}
	m := &c.Mutation
	m.IdempotencyKey, m.Independent = "", r.IntN(5) == 0
	keys := []string{"k", "k1", "k2", "likes"}
	for i := range m.Operations {
		o := &m.Operations[i]
		o.Group = ids[r.IntN(len(ids))]
		for j := range o.Keys {
			o.Keys[j] = keys[r.IntN(len(keys))]
		}
		for j := range o.Counters {
			o.Counters[j].Key = keys[r.IntN(len(keys))]
		}
	}
	if o := m.Operations[0]; (o.Contributor != "" || o.Hold != "") && r.IntN(3) == 0 {
		for j := range o.Counters {
			o.Counters[j].Value = 1 + r.Int64N(300)
		}
		for i := range r.IntN(3 * manyShares) {
			if o.Hold != "" {
				o.Hold = fmt.Sprint("h", i)
			} else {
				o.Contributor = fmt.Sprint("u", i)
			}
			m.Operations = append(m.Operations, o)
		}
	}
	return c
}
