package quota_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/internal/monitoring/inspect"
	"tally/internal/state/quota"
)

type operations = []counter.Operation

func deletion(group string, keys ...string) counter.Operation {
	return counter.Operation{Kind: counter.Delete, Group: group, Keys: keys, All: len(keys) == 0}
}

func contribution(group, key, user string, value int64) counter.Operation {
	return counter.Operation{Kind: counter.Contribute, Group: group, Contributor: user, Counters: []counter.Counter{{Key: key, Value: value}}}
}

func hold(group, key, id string) counter.Operation {
	o := increase(group, key)
	o.Hold, o.Expiry = id, inAnHour
	return o
}

func release(group, id string) counter.Operation {
	return counter.Operation{Kind: counter.Release, Group: group, Hold: id}
}

// load applies mutations without regard to the quotas.
func (l *leader) load(t testing.TB, count int, write func(i int) operations) {
	t.Helper()
	for i := range count {
		err := l.apply(&fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{Operations: write(i), Batch: true}})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// fullShop returns a leader with a full prefix "t:a:", or else with a full state.
func fullShop(t *testing.T, isStateFull bool) *leader {
	l := newLeader(map[string]uint64{"t:*:": 1024})
	if l.isStateFull = isStateFull; isStateFull {
		l.SetQuotas(quota.NewRules(map[string]uint64{"t:*:": 0}))
	}
	l.load(t, 100, func(i int) operations { return operations{increase(fmt.Sprint("t:a:", i), "n")} })
	l.load(t, 1, func(int) operations {
		return operations{hold("t:a:show", "seats", "order-1"), hold("t:a:show", "seats", "order-2"), increase("t:a:show", "paid"),
			contribution("t:a:poll", "yes", "ann", 1), increase("t:a:poll", "no"), increase("t:b:0", "n")}
	})
	return l
}

func payment(order string) operations {
	return operations{release("t:a:show", order), increase("t:a:show", "seats"), contribution("t:a:show", "paid", order, 2)}
}

func TestAWriteMayReplaceEntries(t *testing.T) {
	vote := contribution("t:a:poll", "no", "ann", 1)
	vote.Exclusive = []string{"yes", "no"}
	newVoter := vote
	newVoter.Contributor = "bob"
	conditional := deletion("t:a:0")
	conditional.Condition.Checked = true
	once := counter.Operation{Kind: counter.Once, Group: "t:a:0", ID: "id", Expiry: inAnHour}
	sum := operations{increase("t:a:sum", "n")}
	for i := range 50 {
		sum = append(sum, deletion(fmt.Sprint("t:a:", i)))
	}
	one, two, three := increase("t:a:one", "n"), increase("t:a:two", "n"), increase("t:a:three", "n")
	for name, c := range map[string]struct {
		operations            operations
		independent           bool
		fitsPrefix, fitsState bool
	}{
		"a payment":                      {payment("order-1"), false, true, true},
		"a payment without its hold":     {payment("order-9"), false, false, false},
		"a changed vote":                 {operations{vote}, false, true, true},
		"a first vote":                   {operations{newVoter}, false, false, false},
		"a vote that is set to zero":     {operations{contribution("t:a:poll", "yes", "ann", 0), one}, false, true, true},
		"a sum of 50 groups":             {sum, false, true, true},
		"a counter with its two holds":   {operations{deletion("t:a:show", "seats"), one, two, three}, false, true, true},
		"two for one":                    {operations{deletion("t:a:0"), one, two}, false, false, false},
		"one counter deleted twice":      {operations{deletion("t:a:0"), deletion("t:a:0", "n"), one, two}, false, false, false},
		"a counter that comes back":      {operations{deletion("t:a:0"), increase("t:a:0", "n"), one}, false, false, false},
		"a missing counter":              {operations{deletion("t:a:missing"), one}, false, false, false},
		"a counter of another tenant":    {operations{deletion("t:b:0"), one}, false, false, true},
		"an ID besides":                  {operations{once, deletion("t:a:0"), one}, false, false, false},
		"an ID for a hold":               {operations{once, release("t:a:show", "order-1")}, false, true, true},
		"an independent delete":          {operations{deletion("t:a:0"), one}, true, true, true},
		"an independent one that fails":  {operations{conditional, one}, true, false, false},
		"a conditional one that is part": {operations{conditional, one}, false, true, true},
	} {
		for isStateFull, want := range map[bool]bool{false: c.fitsPrefix, true: c.fitsState} {
			_, refusal := fullShop(t, isStateFull).admit(&counter.Mutation{Operations: c.operations, Independent: c.independent})
			if (refusal == nil) != want {
				t.Errorf("%s, with a full state %t: got %+v", name, isStateFull, refusal)
			}
		}
	}
}

func TestWritesInFlightReplaceAnEntryOnlyOnce(t *testing.T) {
	l := fullShop(t, false)
	first, refusal := l.admit(&counter.Mutation{Operations: payment("order-1")})
	_, other := l.admit(&counter.Mutation{Operations: payment("order-2")})
	if refusal != nil || other != nil {
		t.Fatalf("two buyers: %+v, %+v", refusal, other)
	}
	if _, twice := l.admit(&counter.Mutation{Operations: payment("order-1")}); twice == nil || !twice.Contended {
		t.Errorf("the same payment again: %+v", twice)
	}
	if _, full := l.admit(&counter.Mutation{Operations: payment("order-9")}); full == nil || full.Contended {
		t.Errorf("a payment without a hold: %+v", full)
	}
	l.guard.Release(first)
	if _, again := l.admit(&counter.Mutation{Operations: payment("order-1")}); again != nil {
		t.Errorf("after the first attempt has failed: %+v", again)
	}
}

func randomOperation(r *rand.Rand) counter.Operation {
	group, key, name := fmt.Sprint("t:a:", r.IntN(4)), fmt.Sprint("k", r.IntN(4)), fmt.Sprint("n", r.IntN(4))
	vote := contribution(group, key, name, r.Int64N(2))
	vote.Exclusive = []string{"k0", "k1"}
	bounded := increase(group, key)
	bounded.Bounds = counter.Bounds{}.WithMax(2)
	whole := counter.Operation{Kind: counter.Set, Group: group, Counters: []counter.Counter{{Key: key}}, Whole: true, Expiry: inAnHour}
	choices := operations{increase(group, key), bounded, whole, hold(group, key, name), vote, contribution(group, key, name, 1), release(group, name),
		{Kind: counter.Confirm, Group: group, Hold: name}, {Kind: counter.Withdraw, Group: group, Keys: []string{key}, Contributor: name}, deletion(group, key)}
	o := choices[r.IntN(len(choices))]
	o.Condition.Checked = r.IntN(10) == 0
	return o
}

// TestAFullPrefixGainsNoEntries admits random writes while others are in flight, and counts what the
// state machine has made of them.
func TestAFullPrefixGainsNoEntries(t *testing.T) {
	replaced := 0
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		l := newLeader(map[string]uint64{"t:*:": 1024})
		l.load(t, 30, func(i int) operations { return operations{increase(fmt.Sprint("t:a:ballast", i), "n")} })
		for range 60 {
			_ = l.apply(&fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{Operations: operations{randomOperation(r)}}})
		}
		entries := func() int64 {
			size := l.Usage(inspect.UsageQuery{Prefix: "t:a:"}).Total
			return size.Counters + size.Holds + size.Contributions
		}
		for range 5 {
			before := entries()
			var inFlight []counter.Mutation
			var claims []quota.Claim
			for range 1 + r.IntN(8) {
				m := counter.Mutation{Batch: true, Independent: r.IntN(4) == 0}
				for range 1 + r.IntN(4) {
					m.Operations = append(m.Operations, randomOperation(r))
				}
				claim, refusal := l.admit(&m)
				if refusal == nil {
					inFlight, claims = append(inFlight, m), append(claims, claim)
				}
			}
			for i, m := range inFlight {
				_ = l.apply(&fsm.Command{Type: fsm.TypeMutation, Mutation: m})
				l.guard.Release(claims[i])
				replaced += len(claims[i])
				if after := entries(); after > before {
					t.Fatalf("seed %d: %d entries became %d after %+v", seed, before, after, inFlight[:i+1])
				}
			}
		}
	}
	if replaced < 100 {
		t.Errorf("only %d entries were replaced: the test does not test", replaced)
	}
}

func TestACounterThatIsCreatedAgainKeepsCounting(t *testing.T) {
	l := fullShop(t, false)
	rotation := operations{deletion("t:a:0"), increase("t:a:old", "n"), increase("t:a:0", "n"), deletion("t:a:1")}
	for _, write := range []operations{rotation, {increase("t:a:0", "n")}, {deletion("t:a:0"), increase("t:a:0", "n")}, {increase("t:a:0", "n")}} {
		if _, refusal := l.admit(&counter.Mutation{Operations: write}); refusal != nil {
			t.Errorf("%+v: %+v", write, refusal)
		}
	}
}

func TestReplacementsEndWhenAPrefixIsOverfull(t *testing.T) {
	const bytesMax, likes = 64 << 10, 5000
	l := newLeader(map[string]uint64{"t:*:": bytesMax})
	l.load(t, likes, func(i int) operations { return operations{contribution("t:a:post", "likes", fmt.Sprint(i), 1)} })
	replaced := 0
	for replaced < likes && l.write(contribution("t:a:post", "likes", fmt.Sprint(replaced), 0), increase(fmt.Sprintf("t:a:%0124d", replaced), fmt.Sprintf("%0128d", replaced))) == nil {
		replaced++
	}
	if charge := l.totals().Of("t:a:")[0].Bytes; charge < bytesMax+1<<20 || charge > bytesMax+1<<20+500 {
		t.Errorf("after %d replacements, the charge is %d", replaced, charge)
	}
	if err := l.write(deletion("t:a:post")); err != nil {
		t.Error(err)
	}
}
