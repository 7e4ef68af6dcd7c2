package bulk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/need"
	"tally/server/servertest"
)

func posts(t *testing.T, first, end, counters, likes int) *Table {
	return parse(t, usersHeader+postRows(first, end, counters, likes))
}

// postRows returns the groups from first to before end, each with some counters and likes.
func postRows(first, end, counters, likes int) string {
	var file strings.Builder
	for i := first; i < end; i++ {
		for key := range counters {
			fmt.Fprintf(&file, "post:%d,k%d,,9\n", i, key)
		}
		for user := range likes {
			fmt.Fprintf(&file, "post:%d,likes,u%d,1\n", i, user)
		}
	}
	return file.String()
}

// wantPosts checks that each row of posts has counted once.
func wantPosts(t *testing.T, calls *client.Client, groups, counters, likes int) {
	t.Helper()
	var sum int64
	for group, err := range calls.Groups(t.Context(), "post:", client.IncludeCounters()) {
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range group.Counters {
			if sum += c.Value; c.Key != "likes" && c.Value != 9 {
				t.Fatalf("%s of %s is %d, want 9", c.Key, group.Group, c.Value)
			}
		}
	}
	if want := int64(groups * (9*counters + likes)); sum != want {
		t.Errorf("the sum is %d, want %d", sum, want)
	}
}

var likesAreChoices = MergeKeys{Exclusive: [][]string{{"likes"}}}

func fitAndWrite(t *testing.T, m Merge, memory Memory) error {
	if memory == short && m.IDs == AllIDs {
		m.IDs = fewIDs // as if all IDs did not fit
	}
	m, _, err := m.Fit(t.Context(), memory)
	if err == nil {
		_, err = m.Write(t.Context(), noProgress)
	}
	return err
}

func TestMergeRestoresHalfOfTheMemory(t *testing.T) {
	shapes := [][3]int{{500, 1, 0}, {500, 3, 0}, {100, 19, 0}, {10, 1, 100}}
	for _, shape := range need.ByTier(shapes[:1], shapes) {
		t.Run(fmt.Sprint(shape), func(t *testing.T) { restoreHalf(t, shape[0], shape[1], shape[2]) })
	}
}

func stateBytes(t *testing.T, calls *client.Client) (bytes uint64) {
	overview, err := calls.Overview(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range overview.Nodes {
		bytes = node.StateBytes
	}
	return bytes
}

// importAndDelete returns the memory that the posts have taken.
func importAndDelete(t *testing.T, calls *client.Client, table *Table) uint64 {
	if err := table.Write(t.Context(), calls, noProgress); err != nil {
		t.Fatal(err)
	}
	bytes := stateBytes(t, calls)
	if _, err := calls.DeleteGroups(t.Context(), "post:"); err != nil {
		t.Fatal(err)
	}
	return bytes
}

func restoreHalf(t *testing.T, groups, counters, likes int) {
	calls := servertest.Start(t).Client()
	used := func() uint64 { return stateBytes(t, calls) }
	merge := Merge{Table: posts(t, 0, groups, counters, likes), Cluster: calls, Keys: likesAreChoices}
	half := importAndDelete(t, calls, merge.Table)
	err := fitAndWrite(t, merge, Memory{BytesMax: half})
	if !strings.Contains(fmt.Sprint(err), "need at least") || used() != 0 {
		t.Fatalf("without room: got %v, and %d bytes are used", err, used())
	}
	for range 2 {
		if err := fitAndWrite(t, merge, Memory{used(), 2 * half}); err != nil || used() > 2*half {
			t.Fatalf("got %v, and %d of %d bytes are used", err, used(), 2*half)
		}
		wantPosts(t, calls, groups, counters, likes)
	}
}

// As in an undo under traffic, the groups exist again, and some users have given anew.
func TestMergeOfGiftsIntoLiveGroups(t *testing.T) {
	need.Slow(t)
	calls := servertest.Start(t).Client()
	merge := Merge{Table: posts(t, 0, 5, 0, 1000), Cluster: calls, Keys: MergeKeys{Sums: []string{"likes"}}}
	half := importAndDelete(t, calls, merge.Table)
	if err := posts(t, 0, 5, 0, 3).Write(t.Context(), calls, noProgress); err != nil {
		t.Fatal(err)
	}
	err := fitAndWrite(t, merge, Memory{stateBytes(t, calls), half * 3 / 2})
	if !strings.Contains(fmt.Sprint(err), "--low-memory") {
		t.Fatalf("without room for the IDs: got %v", err)
	}
	wantPosts(t, calls, 5, 0, 3)

	for _, merge.IDs = range []MergeIDs{BatchIDs, BatchIDs, AllIDs} {
		if err := fitAndWrite(t, merge, Memory{stateBytes(t, calls), half * 3 / 2}); err != nil {
			t.Fatal(err)
		}
		wantPosts(t, calls, 5, 0, 1003)
	}
	if used := stateBytes(t, calls); used > half*4/3 {
		t.Errorf("%d bytes are used for rows that took %d", used, half)
	}
}

var ample, short = Memory{}, Memory{Bytes: 95 << 20, BytesMax: 100 << 20}

// Each file overlaps earlier ones, but has other batches.
func TestMergeCountsOnceIfTheMemoryChanges(t *testing.T) {
	need.Slow(t)
	calls := servertest.Start(t).Client()
	for _, run := range []struct {
		first, end int
		memory     Memory
	}{{10, 20, ample}, {0, 40, short}, {50, 60, short}, {41, 80, ample}, {3, 77, short}, {0, 80, ample}} {
		if err := fitAndWrite(t, Merge{Table: posts(t, run.first, run.end, 7, 1), Cluster: calls, Keys: likesAreChoices}, run.memory); err != nil {
			t.Fatal(err)
		}
	}
	wantPosts(t, calls, 80, 7, 1)
}

func TestMergeWithLittleMemoryRemembersGiftsAndBatches(t *testing.T) {
	calls := servertest.Start(t).Client()
	merge := func(rows string) {
		keys := MergeKeys{Sums: []string{"gifts"}, Exclusive: likesAreChoices.Exclusive}
		if err := fitAndWrite(t, Merge{Table: parse(t, usersHeader+rows), Cluster: calls, Keys: keys}, short); err != nil {
			t.Fatal(err)
		}
	}
	const rows = "g,likes,ann,1\ng,gifts,bob,5\n"
	merge(rows)
	merge(rows + "g,likes,cy,1\n")
	if _, err := calls.Batch(t.Context(), []counter.Operation{{Kind: counter.Withdraw, Group: "g", Contributor: "ann", Keys: []string{"likes"}}}); err != nil {
		t.Fatal(err)
	}
	merge(rows)
	wantValue(t, calls, "g", "likes", 1)
	wantValue(t, calls, "g", "gifts", 5)
}

func TestMergeCountsOnceAfterARowHasExpired(t *testing.T) {
	calls := servertest.Start(t).Client()
	deadline := time.Now().Add(time.Hour)
	file := usersHeader + "a,k,,1," + deadline.UTC().Format(time.RFC3339) + "\ng,likes,ann,1\ng,likes,bob,1\n"
	merge := func(at time.Time, ids MergeIDs) error {
		table, err := Parse([]byte(file), at, Options{})
		if err != nil {
			t.Fatal(err)
		}
		return fitAndWrite(t, Merge{Table: table, Cluster: calls, Keys: likesAreChoices, IDs: ids}, short)
	}
	if err := merge(time.Now(), BatchIDs); !strings.Contains(fmt.Sprint(err), "line 2 expires") || stateBytes(t, calls) != 0 {
		t.Fatalf("with only the IDs of batches: got %v", err)
	}
	first := merge(time.Now(), AllIDs)
	_, withdrawal := calls.Batch(t.Context(), []counter.Operation{{Kind: counter.Withdraw, Group: "g", Contributor: "ann", Keys: []string{"likes"}}})
	if err := errors.Join(first, withdrawal, merge(deadline.Add(time.Hour), AllIDs)); err != nil {
		t.Fatal(err)
	}
	wantValue(t, calls, "g", "likes", 1)
}

// A long merge reaches rows after their deadlines, which nodes refuse in ttlIfNone.
func TestMergeSkipsRowsThatExpireMeanwhile(t *testing.T) {
	calls := servertest.Start(t).Client()
	began := time.Now().Add(-time.Hour)
	deadline := began.Add(time.Minute).UTC().Format(time.RFC3339)
	file := usersHeader + "g,daily,,5," + deadline + "\ng,daily,ann,2\ng,likes,ann,1\ng,likes,bob,1," + deadline + "\ng,views,,7\n"
	table, err := Parse([]byte(file), began, Options{})
	if err != nil {
		t.Fatal(err)
	}
	merged, err := Merge{Table: table, Cluster: calls, Keys: likesAreChoices, IDs: fewIDs}.Write(t.Context(), noProgress)
	if want := (Merged{Added: 2, Expired: 3}); merged != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", merged, err, want)
	}
	if got, err := calls.Get(t.Context(), "g"); err != nil || fmt.Sprint(got.Counters) != "[{likes 1} {views 7}]" {
		t.Errorf("got %v, %v", got.Counters, err)
	}
}

// Version 0.13.0 does this exactly, so a merge that fits must keep all IDs.
func TestEditedFileAddsCountersIfTheMergeBarelyFits(t *testing.T) {
	need.Slow(t)
	calls := servertest.Start(t).Client()
	for _, counters := range []int{7, 8} {
		merge := Merge{Table: posts(t, 0, 100, counters, 0), Cluster: calls}
		if err := fitAndWrite(t, merge, Memory{Bytes: 91 << 20, BytesMax: 100 << 20}); err != nil {
			t.Fatal(err)
		}
		wantPosts(t, calls, 100, counters, 0)
	}
}

// interrupted is a cluster that fails after some successful batches.
type interrupted struct {
	*client.Client
	left int
}

func (c *interrupted) Batch(ctx context.Context, operations []counter.Operation, _ ...client.CallOption) (counter.Result, error) {
	if c.left == 0 {
		return counter.Result{}, counter.NoLeader
	}
	result, err := c.Client.Batch(ctx, operations)
	if err == nil {
		c.left--
	}
	return result, err
}

// The first run has too little memory, and stops in the middle of a group.
func TestAnotherRunCompletesAMerge(t *testing.T) {
	write := func(t *testing.T, m Merge) error {
		_, err := m.Write(t.Context(), noProgress)
		return err
	}
	for name, complete := range map[string]func(*testing.T, Merge) error{
		"a run that began at the same time": write,
		"a run of a longer file": func(t *testing.T, m Merge) error {
			m.Table = parse(t, usersHeader+"a,k,,1\n"+postRows(0, 30, 7, 0))
			return write(t, m)
		},
		"version 0.13.0, which looks nothing up": func(t *testing.T, m Merge) error {
			return m.eachBatch(t.Context(), func(batch mergeBatch) error {
				_, err := m.send(t.Context(), batch)
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			calls := servertest.Start(t).Client()
			second, _, err := Merge{Table: posts(t, 0, 30, 7, 0), Cluster: calls}.Fit(t.Context(), ample)
			if err != nil {
				t.Fatal(err)
			}
			first := Merge{Table: second.Table, Cluster: &interrupted{calls, 2}}
			if _, stopped := errors.AsType[*Incomplete](fitAndWrite(t, first, short)); !stopped {
				t.Fatal("the first run has not stopped")
			}
			if err := complete(t, second); err != nil {
				t.Fatal(err)
			}
			wantPosts(t, calls, 30, 7, 0)
		})
	}
}
