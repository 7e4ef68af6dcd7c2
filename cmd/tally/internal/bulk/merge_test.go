package bulk

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
	"tally/server"
	"tally/server/servertest"
)

// poll is the model of a group with the counters yes and no.
type poll struct {
	t       *testing.T
	group   string
	mu      sync.Mutex        // a merge sends several requests at once
	plain   int64             // of yes
	votes   map[string]string // by user
	touched map[string]bool   // users who have voted in the cluster
	random  *rand.Rand
	calls   int
	*client.Client
}

const voters = 120

// visit lets a visitor vote and another one increase yes. It returns the fate of the next request.
func (p *poll) visit() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	user, key := fmt.Sprint("u", p.random.IntN(voters)), []string{"yes", "no"}[p.random.IntN(2)]
	p.change(counter.Operation{Kind: counter.Contribute, Contributor: user, Counters: []counter.Counter{{Key: key, Value: 1}}, Exclusive: []string{"yes", "no"}})
	p.change(counter.Operation{Kind: counter.Increase, Counters: []counter.Counter{{Key: "yes", Value: 1}}})
	p.votes[user], p.touched[user] = key, true
	p.plain++

	p.calls++
	return p.random.IntN(2 + p.calls*p.calls/8) // losses become rare, so that a run ends
}

// Batch lets visitors act before each request of the merge, and loses some requests and responses.
func (p *poll) Batch(ctx context.Context, operations []counter.Operation, _ ...client.CallOption) (counter.Result, error) {
	fate := p.visit()
	if fate == 0 {
		return counter.Result{}, counter.OutcomeUnknown
	}
	result, err := p.Client.Batch(ctx, operations)
	if fate == 1 {
		return counter.Result{}, counter.OutcomeUnknown
	}
	return result, err
}

func (p *poll) change(o counter.Operation) {
	o.Group = p.group
	if _, err := p.Client.Batch(p.t.Context(), []counter.Operation{o}); err != nil {
		p.t.Error(err)
	}
}

func (p *poll) compare() {
	p.t.Helper()
	want := map[string]int64{"yes": p.plain}
	for _, key := range p.votes {
		want[key]++
	}
	for key, value := range want {
		wantValue(p.t, p.Client, p.group, key, value)
	}
}

func wantValue(t *testing.T, calls *client.Client, group, key string, want int64) {
	t.Helper()
	if got, err := calls.Counter(group, key).Get(t.Context()); got != want || err != nil && !errors.Is(err, counter.CounterNotFound) {
		t.Errorf("%s of %s is %d, want %d: %v", key, group, got, want, err)
	}
}

func TestMergeAgainstTheModel(t *testing.T) {
	vote := MergeKeys{Exclusive: [][]string{{"yes", "no"}}}
	calls := servertest.Start(t).Client()
	for seed := range uint64(need.ByTier(1, 4)) {
		p := &poll{t: t, group: fmt.Sprint("seed", seed), plain: 7, Client: calls,
			votes: map[string]string{}, touched: map[string]bool{}, random: rand.New(rand.NewPCG(seed, 0))}
		file := fmt.Sprintf("%s%s,yes,,%d\n", usersHeader, p.group, voters/2+p.plain)
		for i := range voters {
			user, key := fmt.Sprint("u", i), []string{"yes", "no"}[i%2]
			p.votes[user] = key
			file += fmt.Sprintf("%s,%s,%s,1\n", p.group, key, user)
		}
		for {
			_, err := Merge{Table: parse(t, file), Cluster: p, Keys: vote, ID: "a"}.Write(t.Context(), noProgress)
			if err == nil {
				break
			}
			if incomplete, ok := errors.AsType[*Incomplete](err); !ok || !errors.Is(incomplete.Cause, counter.OutcomeUnknown) {
				t.Fatal(err)
			}
		}
		p.compare()

		// Withdrawn votes do not come back, even if a new row shifts all batches.
		for user := range p.touched {
			p.change(counter.Operation{Kind: counter.Withdraw, Contributor: user, Keys: []string{"yes", "no"}})
			delete(p.votes, user)
		}
		merged, err := Merge{Table: parse(t, file+p.group+",maybe,,5\n"), Cluster: calls, Keys: vote, ID: "a"}.Write(t.Context(), noProgress)
		if want := (Merged{Added: 1, Repeated: voters + 1}); merged != want || err != nil {
			t.Errorf("seed %d: got %+v, %v, want %+v", seed, merged, err, want)
		}
		p.compare()
	}
}

func TestMergeKeepsDeadlinesAndIsRememberedForAWeek(t *testing.T) {
	node := servertest.Start(t)
	merge := Merge{Table: parse(t, usersHeader+"g,views,,5\ng,today,,3,2h\ng,today,ann,1,1h"), Cluster: node.Client(), Keys: MergeKeys{Sums: []string{"today"}}, ID: "a"}
	for _, step := range []struct {
		after        time.Duration
		views, today int64
	}{{0, 5, 3}, {90 * time.Minute, 5, 2}, {MergeMemory - 2*time.Hour, 5, 0}, {time.Hour, 10, 3}} {
		node.Advance(step.after)
		if _, err := merge.Write(t.Context(), noProgress); err != nil {
			t.Fatal(err)
		}
		wantValue(t, node.Client(), "g", "views", step.views)
		wantValue(t, node.Client(), "g", "today", step.today)
	}
}

func TestMergeRefusesAPlainCountThatOverflows(t *testing.T) {
	table := parse(t, usersHeader+"g,k,,9223372036854775807\ng,k,ann,-2")
	if err := (Merge{Table: table}).Check(t.Context()); !strings.HasPrefix(fmt.Sprint(err), "line 2: without its contributions") {
		t.Errorf("got %v", err)
	}
}

// Level 6 would accept the plain counts, and then refuse the first contribution.
func TestMergeChecksTheLevelAndChangesNothing(t *testing.T) {
	for level, want := range map[fsm.Level]error{6: counter.UpgradeNeeded, 7: nil} {
		calls := servertest.Start(t, func(c *server.Config) { c.HighestLevel = level }).Client()
		if err := (Merge{Table: parse(t, usersHeader+"g,views,,5\nh,likes,ann,1"), Cluster: calls, ID: "a"}).Check(t.Context()); !errors.Is(err, want) {
			t.Errorf("level %d: got %v, want %v", level, err, want)
		}
		for group, err := range calls.Groups(t.Context(), "") {
			t.Errorf("level %d: the check has created %v: %v", level, group, err)
		}
	}
}

func TestMergeBesideNewerContributions(t *testing.T) {
	calls := servertest.Start(t).Client()
	keys := MergeKeys{Sums: []string{"gifts"}, Exclusive: [][]string{{"yes", "no"}, {"likes"}}}
	for group, test := range map[string]struct {
		newer             string // a row without its group
		likes, gifts, yes int64
	}{
		"presence":      {"viewers,ann,1,1h", 1, 500, 1},
		"vote":          {"no,ann,1", 1, 500, 0},
		"expiring-vote": {"no,ann,1,1h", 1, 500, 0},
		"gift":          {"gifts,ann,7", 1, 507, 1},
		"like":          {"likes,ann,1", 1, 500, 1},
	} {
		if err := parse(t, usersHeader+group+","+test.newer).Write(t.Context(), calls, noProgress); err != nil {
			t.Fatal(err)
		}
		table := parse(t, usersHeader+fmt.Sprintf("%s,likes,ann,1\n%[1]s,gifts,ann,500\n%[1]s,yes,ann,1", group))
		for range 2 {
			if _, err := (Merge{Table: table, Cluster: calls, Keys: keys}).Write(t.Context(), noProgress); err != nil {
				t.Fatal(err)
			}
			wantValue(t, calls, group, "likes", test.likes)
			wantValue(t, calls, group, "gifts", test.gifts)
			wantValue(t, calls, group, "yes", test.yes)
		}
	}
}
