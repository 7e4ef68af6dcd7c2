package fsm_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
)

func newestNode(t testing.TB, config fsm.Config) *node {
	n := newNode(t, config)
	n.apply(raise(fsm.HighestLevel))
	return n
}

func contribute(user, group string, counters ...counter.Counter) counter.Operation {
	return counter.Operation{Kind: counter.Contribute, Group: group, Counters: counters, Contributor: user}
}

func give(user, group string, counters ...counter.Counter) counter.Operation {
	return counter.Operation{Kind: counter.IncreaseContribution, Group: group, Counters: counters, Contributor: user}
}

func withdraw(user, group string, keys ...string) counter.Operation {
	return counter.Operation{Kind: counter.Withdraw, Group: group, Keys: keys, Contributor: user}
}

func with(o counter.Operation, change func(*counter.Operation)) counter.Operation {
	change(&o)
	return o
}

// TestContributions applies one story. Each step has the contribution, the counter and the number of
// contributors for each key, or a refusal. It is sent twice with one idempotency key.
func TestContributions(t *testing.T) {
	vote := func(user, key string) counter.Operation {
		return with(contribute(user, "poll", by(key, 1)), func(o *counter.Operation) { o.Exclusive = []string{"yes", "no"} })
	}
	upTo5 := func(o counter.Operation) counter.Operation { o.ContributionMax = 5; return o }
	existing := func(o counter.Operation) counter.Operation { o.Existing = true; return o }
	n := newestNode(t, fsm.Config{})
	for i, step := range []struct {
		operation counter.Operation
		want      string
	}{
		{withdraw("ann", "g", "likes"), "likes 0 0 0;"},
		{contribute("ann", "g", by("likes", 0)), "likes 0 0 0;"},
		{existing(contribute("ann", "g", by("likes", 1))), "counter_not_found"},
		{existing(increase("g", by("likes", 1))), "counter_not_found"},
		{contribute("ann", "g", by("likes", 1)), "likes 1 1 1;"},
		{contribute("ann", "g", by("likes", 1)), "likes 1 1 1;"},
		{existing(contribute("bob", "g", by("likes", 1))), "likes 1 2 2;"},
		{set("g", by("likes", 100)), ""},
		{withdraw("ann", "g", "likes", "other"), "likes 0 99 1;other 0 0 0;"},
		{withdraw("ann", "g", "likes"), "likes 0 99 1;"},
		{remove("g", "likes"), ""},
		{contribute("bob", "g", by("likes", 1)), "likes 1 1 1;"},

		{upTo5(give("ann", "g", by("gifts", 4))), "gifts 4 4 1;"},
		{upTo5(give("ann", "g", by("gifts", 2))), "out_of_bounds"},
		{upTo5(give("ann", "g", by("gifts", -5))), "out_of_bounds"},
		{give("ann", "g", by("gifts", 6)), "gifts 10 10 1;"},
		{upTo5(give("ann", "g", by("gifts", -1))), "gifts 9 9 1;"},
		{atLeast(7, contribute("ann", "g", by("gifts", 1))), "out_of_bounds"},
		{with(give("bob", "g", by("gifts", 5)), func(o *counter.Operation) { o.Bounds = counter.Bounds{Clamp: true}.WithMax(11) }), "gifts 2 11 2;"},
		{give("ann", "g", by("gifts", math.MaxInt64)), "out_of_range"},
		{contribute("cy", "g", by("gifts", math.MinInt64)), "out_of_range"},
		{give("ann", "g", by("gifts", -9)), "gifts 0 2 1;"},

		{vote("ann", "yes"), "yes 1 1 1;no 0 0 0;"},
		{vote("bob", "yes"), "yes 1 2 2;no 0 0 0;"},
		{vote("ann", "no"), "no 1 1 1;yes 0 1 1;"},
		{with(vote("bob", "no"), func(o *counter.Operation) { o.Bounds = counter.Bounds{}.WithMax(1) }), "out_of_bounds"},
		{vote("cy", "no"), "no 1 2 2;yes 0 1 1;"},
	} {
		for range 2 {
			applied := n.apply(under(fmt.Sprint(i), mutation(step.operation)))
			got := string(codeOf(applied))
			if applied.Err == nil {
				for _, c := range applied.Result.Outcomes[0].Contributions {
					got += fmt.Sprintf("%s %d %d %d;", c.Key, c.Value, c.Counter, c.Contributors)
				}
			}
			if got != step.want {
				t.Fatalf("step %d: got %q, %v; want %q", i, got, applied.Err, step.want)
			}
		}
	}
	want := []counter.Contribution{{Key: "no", Counter: 2, Contributors: 2}, {Key: "yes", Value: 1, Counter: 1, Contributors: 1}}
	if got := n.ReadContributions("poll", nil, "bob").Contributions; !slices.Equal(got, want) {
		t.Errorf("bob reads %+v, want %+v", got, want)
	}
}

func TestContributionUndoesItselfUnlessRenewed(t *testing.T) {
	var events published
	n := newestNode(t, fsm.Config{Publisher: &events})
	present := expiring(100, contribute("ann", "g", by("viewers", 1)))
	n.mutate(present)
	changed := n.index
	n.time += 60
	deadlineMs := n.mutate(present).Result.Outcomes[0].Contributions[0].ExpiresMs
	n.time += 60
	n.apply(expireUpTo(10))
	wantReading(t, n, "g", changed, by("viewers", 1))
	if n.NextDeadline() != deadlineMs {
		t.Errorf("the next deadline is %d, want %d", n.NextDeadline(), deadlineMs)
	}
	n.time += 60
	n.apply(expireUpTo(10))
	wantReading(t, n, "g", n.index, by("viewers", 0))
	var got []string
	for _, e := range events.events {
		got = append(got, fmt.Sprintln(e.Kind, e.Delta, e.Value, e.User, e.Contributor, e.Hold))
	}
	if want := []string{"increase 1 1 ada ann \n", "decrease 1 0  ann \n"}; !slices.Equal(got, want) {
		t.Errorf("the events are %q, want %q", got, want)
	}
}

func TestContributorsAreLimited(t *testing.T) {
	n := newestNode(t, fsm.Config{})
	n.LimitContributors(2)
	n.mutate(contribute("ann", "g", by("a", 1), by("b", 1)), contribute("bob", "g", by("a", 1)))
	if applied := n.mutate(contribute("cy", "g", by("a", 1))); codeOf(applied) != counter.TooManyContributors {
		t.Errorf("a third contributor: %+v", applied)
	}
	if applied := n.mutate(give("ann", "g", by("a", 1)), contribute("cy", "g", by("b", 1)), withdraw("bob", "g", "a"), contribute("cy", "g", by("a", 1))); applied.Err != nil {
		t.Error(applied.Err)
	}
}

func TestNewContributionsNeedMemory(t *testing.T) {
	n := newestNode(t, fsm.Config{})
	n.mutate(set("g", by("a", 1)))
	before := n.Bytes()
	n.mutate(contribute("ann", "g", by("a", 1)))
	hasAll := func(o counter.Operation) bool { return n.HasAll(new(mutation(o).Mutation), 0) }
	if n.Bytes() <= before || hasAll(give("bob", "g", by("a", 1))) || !hasAll(give("ann", "g", by("a", 1))) || !hasAll(withdraw("bob", "g", "a")) {
		t.Errorf("the state grew from %d to %d bytes, or HasAll is wrong", before, n.Bytes())
	}
}

func TestFindContributions(t *testing.T) {
	n := newestNode(t, fsm.Config{})
	var want, got []counter.Name
	for i := range 450 {
		name := counter.Name{Group: fmt.Sprintf("g%03d", i/2), Key: fmt.Sprint(i % 2)}
		n.mutate(contribute("an", name.Group, by(name.Key, 1)), contribute("anna", name.Group, by(name.Key, 1)))
		if i%3 == 0 {
			n.mutate(contribute("ann", name.Group, by(name.Key, 1)))
			want = append(want, name)
		}
	}
	for page := (counter.NamePage{More: true}); page.More; got = append(got, page.Names...) {
		if page = n.FindContributions("ann", page.Cursor, 40); len(page.Names) > 40 {
			t.Fatalf("a page has %d names", len(page.Names))
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("found %v, want %v", got, want)
	}
}

// TestRemovingACounterDoesNotVisitItsShares counts work in allocations. Ten times the shares must
// not need more of them.
func TestRemovingACounterDoesNotVisitItsShares(t *testing.T) {
	need.Slow(t)
	for name, end := range map[string]fsm.Command{"delete": mutation(remove("g")), "expiry": expireUpTo(1)} {
		n := newestNode(t, fsm.Config{})
		for i := range 10_000 {
			n.mutate(held(fmt.Sprint(i), 1e6, increase("g", by("a", 1))), expiring(1e6, contribute(fmt.Sprint(i), "g", by("a", 1))))
		}
		n.mutate(expiring(1, increase("g", by("a", 0))))
		if allocations := allocationsOf(func() { n.apply(end) }); allocations > 500 {
			t.Errorf("%s: %d allocations", name, allocations)
		}
		if c := n.Contents(); c.Holds != 0 || c.Contributions != 0 || n.Bytes() != 0 || n.NextDeadline() != math.MaxInt64 {
			t.Errorf("%s: %+v and %d bytes are left", name, c, n.Bytes())
		}
	}
}

// TestBacklogsDoNotDelayAHold: one command undoes a hold, however many earlier deadlines wait.
func TestBacklogsDoNotDelayAHold(t *testing.T) {
	for level, want := range map[fsm.Level]int64{3: 0, 4: 1} {
		n := newNode(t, fsm.Config{})
		n.apply(raise(level))
		for i := range 100 {
			n.mutate(expiring(1000, increase(fmt.Sprint("quota", i), by("calls", 1))), held(fmt.Sprint(i), 1000, increase("stream", by("viewers", 1))))
		}
		n.mutate(set("show", by("seats", 1)), held("cart", 2000, decrease("show", by("seats", 1))))
		n.time += 3000
		n.apply(expireUpTo(10))
		if got := n.Read("show", nil).Counters[0].Value; got != want || n.Contents().Holds < 90 || n.Contents().Groups < 90 {
			t.Errorf("level %d: %d seats are free, want %d; %+v are left", level, got, want, n.Contents())
		}
	}
}
