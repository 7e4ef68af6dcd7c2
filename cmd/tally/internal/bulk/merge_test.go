package bulk

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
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

const voters = 2*mergeRowsMax + 20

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
	vote := Keys{Exclusive: [][]string{{"yes", "no"}}}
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
			_, err := Merge{Table: parse(t, file), Cluster: p, Keys: vote, ID: p.group}.Write(t.Context(), noProgress)
			if err == nil {
				break
			}
			if incomplete, ok := errors.AsType[*Incomplete](err); ok {
				err = incomplete.Cause
			}
			if !errors.Is(err, counter.OutcomeUnknown) {
				t.Fatal(err)
			}
		}
		p.compare()

		// Withdrawn votes do not come back.
		for user := range p.touched {
			p.change(counter.Operation{Kind: counter.Withdraw, Contributor: user, Keys: []string{"yes", "no"}})
			delete(p.votes, user)
		}
		merged, err := Merge{Table: parse(t, file), Cluster: calls, Keys: vote, ID: p.group}.Write(t.Context(), noProgress)
		if want := (Merged{Repeated: voters + 1}); merged != want || err != nil {
			t.Errorf("seed %d: got %+v, %v, want %+v", seed, merged, err, want)
		}
		p.compare()
	}
}

func TestMergeKeepsDeadlinesAndIsRememberedForAWeek(t *testing.T) {
	node := servertest.Start(t)
	merge := Merge{Table: parse(t, usersHeader+"g,views,,5\ng,today,,3,2h\ng,today,ann,1,1h"), Cluster: node.Client(), Keys: sumAll, ID: "a"}
	for _, step := range []struct {
		after        time.Duration
		views, today int64
	}{{0, 5, 3}, {90 * time.Minute, 5, 2}, {MergeMemory - 2*time.Hour, 5, 0}} {
		node.Advance(step.after)
		if _, err := merge.Write(t.Context(), noProgress); err != nil {
			t.Fatal(err)
		}
		wantValue(t, node.Client(), "g", "views", step.views)
		wantValue(t, node.Client(), "g", "today", step.today)
	}
	// Without the IDs of its requests, the merge would add its rows again.
	for _, after := range []time.Duration{time.Hour, 24 * time.Hour, mergeIDMemory - 9*24*time.Hour} {
		node.Advance(after)
		if _, err := merge.Write(t.Context(), noProgress); !errors.Is(err, ErrOtherFile) {
			t.Errorf("after a further %v: got %v", after, err)
		}
		wantValue(t, node.Client(), "g", "views", 5)
	}
}

// interrupted is a cluster on which clients act just before the first write of a counter or contribution.
type interrupted struct {
	MergeCluster
	once sync.Once
	act  func()
}

func (c *interrupted) Batch(ctx context.Context, operations []counter.Operation, _ ...client.CallOption) (counter.Result, error) {
	if slices.ContainsFunc(operations, func(o counter.Operation) bool { return !o.Kind.Info().Guards }) {
		c.once.Do(c.act)
	}
	return c.MergeCluster.Batch(ctx, operations)
}

func TestMergeGivesDeadlinesOnlyToWhatItCreates(t *testing.T) {
	const soon, late = "2098-01-01T00:00:00.000Z", "2099-01-01T00:00:00.000Z"
	for _, user := range []string{"", "ann"} {
		for _, keys := range []Keys{sumAll, {Highest: []string{"k"}}} {
			for _, test := range []struct{ before, meanwhile, want string }{
				{want: soon},
				{before: "3,"},
				{before: "3," + late, want: late},
				{meanwhile: "3,"},
				{meanwhile: "3," + late, want: late},
			} {
				c, row := newMachineCluster(fsm.HighestLevel), usersHeader+"g,k,"+user+","
				load := func(cells string) {
					if cells == "" {
						return
					}
					if err := parse(t, row+cells).Write(t.Context(), c, noProgress); err != nil {
						t.Error(err)
					}
				}
				load(test.before)
				merged, err := Merge{Table: parse(t, row+"5,"+soon), Cluster: &interrupted{MergeCluster: c, act: func() { load(test.meanwhile) }}, Keys: keys}.Write(t.Context(), noProgress)
				value := 5
				if keys.Sums != nil && test.before+test.meanwhile != "" {
					value = 8
				}
				if got, _ := c.export(t.Context(), CSV); err != nil || merged.Added != 1 || !strings.HasSuffix(got, fmt.Sprintf("g,k,%s,%d,%s\n", user, value, test.want)) {
					t.Errorf("%+v with %+v: got %+v, %v and\n%s", test, keys, merged, err, got)
				}
			}
		}
	}
}

func TestMergeKeepsTheBetterValue(t *testing.T) {
	calls := servertest.Start(t).Client()
	keys := Keys{Highest: []string{"peak", "score"}, Lowest: []string{"low", "lap"}}
	const live = "a,peak,,60\na,low,,60\nb,peak,,200\nb,low,,200\nzero,peak,,0\ng,score,ann,30\ng,score,bob,700\ng,lap,ann,30\ng,lap,bob,700\nnew,lap,ann,4"
	const file = "a,peak,,100\na,low,,100\nb,peak,,100\nb,low,,100\nzero,peak,,-1\nc,peak,,-5\nc,low,,5\nnew,lap,,0\n" +
		"g,score,,1401\ng,score,ann,900\ng,score,bob,500\ng,score,cy,1\ng,lap,ann,900\ng,lap,bob,500"
	if err := parse(t, usersHeader+live).Write(t.Context(), calls, noProgress); err != nil {
		t.Fatal(err)
	}
	merged, err := run(t, Merge{Table: parse(t, usersHeader+file), Cluster: calls, Keys: keys, ID: "a"})
	if want := (Merged{Added: 8, Superseded: 6}); merged != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", merged, err, want)
	}
	for name, want := range map[string]int64{
		"a peak": 100, "a low": 60, "b peak": 200, "b low": 100, "zero peak": 0, "c peak": -5, "c low": 5, "new lap": 4, "g score": 900 + 700 + 1, "g lap": 30 + 500,
	} {
		group, key, _ := strings.Cut(name, " ")
		wantValue(t, calls, group, key, want)
	}
	keys.Highest, keys.Lowest = keys.Lowest, keys.Highest
	if _, err := run(t, Merge{Table: parse(t, usersHeader+file), Cluster: calls, Keys: keys, ID: "a"}); !errors.Is(err, ErrOtherFile) {
		t.Errorf("with other flags: got %v", err)
	}
}

// The IDs were taken from the change feed after a merge of this file by 0.25.0, with --merge-id undo.
func TestMergeOfTheLastReleaseIsResumed(t *testing.T) {
	calls := servertest.Start(t).Client()
	merge := Merge{Table: parse(t, usersHeader+"g,open,,1\ng,views,,10,2099-01-01T00:00:00Z\ng,likes,ann,1"), Cluster: calls, ID: "undo",
		Keys: Keys{Sums: []string{"views"}, Exclusive: [][]string{{"likes"}}, IfMissing: []string{"open"}}}
	stored := []counter.Operation{
		once(counter.MergeGroup, "merge:WAxe2NhOdBH8sTZllMjdFg", time.Hour), once(counter.MergeGroup, "merge:SFuuAyzDxA6C5fWpzNwjmw", time.Hour),
		once("g", "merge:LjJLKhDANt7GwRb9c61B9A", time.Hour),
	}
	if _, err := calls.Batch(t.Context(), stored); err != nil {
		t.Fatal(err)
	}
	if merged, err := run(t, merge); merged != (Merged{Repeated: 3}) || err != nil {
		t.Errorf("got %+v, %v", merged, err)
	}
	merge.Table = parse(t, usersHeader+"h,views,,10")
	if _, err := run(t, merge); !errors.Is(err, ErrOtherFile) {
		t.Errorf("another file: got %v", err)
	}
}

// A misspelled key would leave the real one to '*', which adds it.
func TestOtherKeysHideNoMisspelledKey(t *testing.T) {
	table := parse(t, usersHeader+"g,views,,5\ng,peak,,3\ng,stock:a,,7\ng,yes,ann,1\ng,no,bob,1")
	for _, test := range []struct{ sums, exclusive, ifMissing, want string }{
		{"*", "yes,no", "peak,open", ""},
		{"*", "yes,no", "Peak", `"Peak", and --sums '*' would add "peak"`},
		{"*", "yes,no", "peaks", `"peaks"`},
		{"*,peak", "yes,no", "peaks", ""},
		{"*", "yes, no", "peak", `" no"`},
		{"*", "yes,no", "stock:*", `"stock:*"`},
	} {
		keys := Keys{Sums: strings.Split(test.sums, ","), Exclusive: [][]string{strings.Split(test.exclusive, ",")}, IfMissing: strings.Split(test.ifMissing, ",")}
		if err := keys.CheckNamed(table); (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v: got %v", test, err)
		}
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
	keys := Keys{Sums: []string{"gifts"}, Exclusive: [][]string{{"yes", "no"}, {"likes"}}}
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
			if _, err := (Merge{Table: table, Cluster: calls, Keys: keys, ID: group}).Write(t.Context(), noProgress); err != nil {
				t.Fatal(err)
			}
			wantValue(t, calls, group, "likes", test.likes)
			wantValue(t, calls, group, "gifts", test.gifts)
			wantValue(t, calls, group, "yes", test.yes)
		}
	}
}

var sumAll = Keys{Sums: []string{OtherKeys}}

// run merges a file as the command does.
func run(t *testing.T, m Merge) (Merged, error) {
	if err := m.Check(t.Context()); err != nil {
		return Merged{}, err
	}
	return m.Write(t.Context(), noProgress)
}

// Every sequence of three merges: an ID belongs to its first file, which is added once.
func TestMergeIDNamesOneFile(t *testing.T) {
	type file struct {
		rows  string
		keys  Keys
		views int64 // that it adds to g
	}
	files := []file{
		{"g,views,,1", sumAll, 1},
		{"g,views,,10", sumAll, 10},
		{"g,views,,1\nh,views,,1", sumAll, 1},
		{"h,views,,1", sumAll, 0},
		{"g,views,,1", Keys{Exclusive: [][]string{{"views"}}, Sums: []string{"unused"}}, 1}, // the same effect as the first
		{"g,views,,1", Keys{IfMissing: []string{"views"}}, 0},
	}
	effect := []int{0, 1, 2, 3, 0, 5}
	moves := 2 * len(files)
	for sequence := range moves * moves * moves {
		cluster, owners, want := newMachineCluster(fsm.HighestLevel), map[int]int{}, int64(100)
		if err := cluster.load(t.Context(), usersHeader+"g,views,,100"); err != nil {
			t.Fatal(err)
		}
		for _, move := range []int{sequence % moves, sequence / moves % moves, sequence / moves / moves} {
			id, f := move%2, move/2
			_, err := Merge{Table: parse(t, usersHeader+files[f].rows), Cluster: cluster, Keys: files[f].keys, ID: fmt.Sprint(id)}.Write(t.Context(), noProgress)
			if _, taken := owners[id]; !taken {
				owners[id], want = effect[f], want+files[f].views
			}
			if got := valuesOf(cluster.machine)["g views"]; got != want || (owners[id] != effect[f]) != errors.Is(err, ErrOtherFile) {
				t.Fatalf("sequence %d, file %d: got %d, %v; want %d", sequence, f, got, err, want)
			}
		}
	}
}

func TestCheckOfAMergeTakesNoID(t *testing.T) {
	calls := servertest.Start(t).Client()
	first := Merge{Table: parse(t, usersHeader+"g,views,,1"), Cluster: calls, Keys: sumAll, ID: "a"}
	second := first
	second.Table = parse(t, usersHeader+"h,views,,2")
	if err := first.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := run(t, second); err != nil {
		t.Fatal(err)
	}
	if err := first.Check(t.Context()); !errors.Is(err, ErrOtherFile) {
		t.Errorf("got %v", err)
	}
}

func TestMergeSetsOnlyMissingCounters(t *testing.T) {
	calls := servertest.Start(t).Client()
	current, file, want := usersHeader, usersHeader, map[string]int64{}
	for _, value := range []int64{-7, 0, 7} {
		file, want[fmt.Sprint("missing", value)] = file+fmt.Sprintf("missing%d,k,,%[1]d\n", value), value
		for _, has := range []int64{-9, -1, 0, 1, 9} {
			group := fmt.Sprintf("g%d:%d", value, has)
			current, file, want[group] = current+fmt.Sprintf("%s,k,,%d\n", group, has), file+fmt.Sprintf("%s,k,,%d\n", group, value), has
		}
	}
	if err := parse(t, current+"held,k,,2").Write(t.Context(), calls, noProgress); err != nil {
		t.Fatal(err)
	}
	before, err := calls.Decrease(t.Context(), "held", map[string]int64{"k": 2}, client.Hold("cart"), client.TTL(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	want["held"] = 0
	for id, rows := range []string{usersHeader + "held,k,,5", usersHeader + "g7:0,k,,7", file} {
		table := parse(t, rows)
		added := strings.Count(rows, "missing")
		merged, err := run(t, Merge{Table: table, Cluster: calls, Keys: Keys{IfMissing: []string{"k"}}, ID: fmt.Sprint(id)})
		if want := (Merged{Added: added, Superseded: len(table.rows) - added}); merged != want || err != nil {
			t.Errorf("got %+v, %v; want %+v", merged, err, want)
		}
	}
	for group, value := range want {
		if got, err := calls.Get(t.Context(), group); err != nil || len(got.Counters) != 1 || got.Value("k") != value {
			t.Errorf("%s has %v, %v; want %d", group, got.Counters, err, value)
		}
	}
	// Each merge has two lookups, its ID, one refusal and its write. Nothing is needed for each row.
	if got, err := calls.Get(t.Context(), "held"); err != nil || got.Revision > before.Revision+25 {
		t.Errorf("the merges took %d log entries: %v", got.Revision-before.Revision, err)
	}
}

// A later run reads the file after a row has expired, and must still have the same requests.
func TestMergeCountsOnceAfterARowHasExpired(t *testing.T) {
	calls, deadline := servertest.Start(t).Client(), time.Now().Add(time.Hour)
	file := usersHeader + "a,k,,1," + deadline.UTC().Format(time.RFC3339) + "\n" + likes("g", 2*mergeRowsMax)
	for _, at := range []time.Time{time.Now(), deadline.Add(time.Hour)} {
		table, err := Parse([]byte(file), at, Options{})
		if err == nil {
			_, err = run(t, Merge{Table: table, Cluster: calls, Keys: sumAll, ID: "a"})
		}
		if err != nil {
			t.Fatal(err)
		}
		wantValue(t, calls, "g", "likes", 2*mergeRowsMax)
	}
}

func TestMergeSkipsRowsThatHaveExpired(t *testing.T) {
	calls := servertest.Start(t).Client()
	const past = "2020-01-01T00:00:00Z"
	table := parse(t, usersHeader+"f,k,,1,"+past+"\ng,daily,,5,"+past+"\ng,daily,ann,2\ng,likes,,3\ng,likes,ann,1\ng,likes,bob,1,"+past)
	merged, err := run(t, Merge{Table: table, Cluster: calls, Keys: sumAll, ID: "a"})
	if want := (Merged{Added: 2, Expired: 4}); merged != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", merged, err, want)
	}
	if got, err := calls.Get(t.Context(), "g"); err != nil || fmt.Sprint(got.Counters) != "[{likes 2}]" {
		t.Errorf("got %v, %v", got.Counters, err)
	}
}

// The IDs were taken from the change feed after merges of this file by 0.24.0, with --merge-id undo.
func TestMergeOfAnEarlierReleaseIsRefused(t *testing.T) {
	calls := servertest.Start(t)
	table := parse(t, usersHeader+"g,views,,10\n"+likes("g", 60))
	for name, id := range map[string]string{"a counter": "merge:5w-EKGmks8cLJklwq7Dv7Q", "a user": "merge:v6htWKrgzKZl9VimMLCDbw", "a batch of --low-memory": "merge:thpuNjPxzYKpMD1nwHUgew"} {
		if _, err := calls.Client().Batch(t.Context(), []counter.Operation{once("g", id, time.Hour)}); err != nil {
			t.Fatal(err)
		}
		for mergeID, want := range map[string]error{"undo": ErrOldMerge, "other": nil} {
			if err := (Merge{Table: table, Cluster: calls.Client(), Keys: sumAll, ID: mergeID}).Check(t.Context()); !errors.Is(err, want) {
				t.Errorf("%s, under the ID %s: got %v", name, mergeID, err)
			}
		}
		calls.Advance(2 * time.Hour)
	}
}

// A consumer of one group receives only that group's events.
func TestEveryChangedGroupHasTheEventOfTheMerge(t *testing.T) {
	table := parse(t, usersHeader+"a,k,,1\n"+likes("b", 2*mergeRowsMax)+"c,k,,1\nc,l,,1\nd,k,,1")
	for r := range (Merge{Keys: sumAll}).requestsOf(table.fileRows) {
		operations, _ := r.operations()
		for _, o := range operations {
			if !slices.ContainsFunc(operations, func(id counter.Operation) bool { return id.Group == o.Group && strings.HasPrefix(id.ID, "merge:") }) {
				t.Errorf("%s has no ID in %v", o.Group, operations)
			}
		}
	}
}

// The time does not pass during the merge, so all of its short-lived IDs exist together.
func TestMergeRestoresHalfOfTheMemory(t *testing.T) {
	for _, shape := range []struct{ groups, counters, likes int }{{3000, 1, 0}, {1000, 3, 0}, {200, 19, 0}, {30, 1, 100}} {
		var file strings.Builder
		for i := range shape.groups {
			file.WriteString(strings.ReplaceAll(counters(fmt.Sprint("post:", i), shape.counters), ",1\n", ",,9\n") + likes(fmt.Sprint("post:", i), shape.likes))
		}
		table, before, after := parse(t, usersHeader+file.String()), newMachineCluster(fsm.HighestLevel), newMachineCluster(fsm.HighestLevel)
		_, err := Merge{Table: table, Cluster: after, Keys: sumAll}.Write(t.Context(), noProgress)
		if err := errors.Join(err, table.Write(t.Context(), before, noProgress)); err != nil {
			t.Fatal(err)
		}
		half, peak := before.machine.Bytes(), after.machine.Bytes()
		for range 3 {
			after.stateAt(after.timeMs + 1000)
		}
		if end := after.machine.Bytes(); peak > 2*half*9/10 || end > half*21/20 || !maps.Equal(valuesOf(before.machine), valuesOf(after.machine)) {
			t.Errorf("%+v: the data took %d bytes, and takes %d during the merge and %d after it", shape, half, peak, end)
		}
	}
}

func TestMergedTiesKeepTheirOrder(t *testing.T) {
	table, c := parse(t, usersHeader+likes("g", 2*mergeRowsMax+10)), newMachineCluster(fsm.HighestLevel)
	if _, err := (Merge{Table: table, Cluster: c, Keys: sumAll}).Write(t.Context(), noProgress); err != nil {
		t.Fatal(err)
	}
	if !slices.EqualFunc(c.ranking("g", "likes", false), table.rows, func(e counter.RankEntry, r Row) bool { return e.ID == r.User }) {
		t.Error("the users have another order")
	}
}
