package bulk

import (
	"errors"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/server/servertest"
)

// checkAndMerge merges a table as the command does. id is "" for the default.
func checkAndMerge(t *testing.T, cluster MergeCluster, table *Table, id string, ids MergeIDs) error {
	m := Merge{Table: table, Cluster: cluster, Keys: MergeKeys{Sums: []string{"gifts", "likes"}}, ID: table.Hash, IDs: ids}
	if id != "" {
		m.ID, m.Named = id, true
	}
	err := m.Check(t.Context())
	if err == nil {
		_, err = m.Write(t.Context(), noProgress)
	}
	return err
}

func TestMergeIsRefusedAfterAnotherMergeOfItsCounters(t *testing.T) {
	const day = 24 * time.Hour
	node := servertest.Start(t)
	for i, step := range []struct {
		after    time.Duration
		rows, id string
		ids      MergeIDs
		refused  bool
	}{
		{rows: "g,views,,800"},
		{rows: "g,views,,800"},
		{rows: "f,views,,5\ng,views,,800", refused: true},
		{rows: "g,views,,801", ids: BatchIDs, refused: true},
		{rows: "g,gifts,ann,5"}, // another counter of the group
		{rows: "g,gifts,bob,5", refused: true},
		{rows: "named,views,,1", id: "a"},
		{rows: "named,views,,1", refused: true},
		{rows: "short,views,,1", ids: fewIDs},
		{rows: "short,views,,1"},
		{rows: "short,views,,2", refused: true},
		{after: 6 * day, rows: "g,views,,100\nh,views,,1", id: "b"},
		{rows: "g,views,,10", id: "c"},
		{rows: "g,views,,800"},
		{rows: "h,views,,2", refused: true},
		{after: 6 * day, rows: "g,views,,7", refused: true}, // only the later merges are that recent
		{rows: "named,views,,3\nshort,views,,3"},
		{after: 8*day + time.Hour, rows: "g,views,,7"},
	} {
		node.Advance(step.after)
		err := checkAndMerge(t, node.Client(), parse(t, usersHeader+step.rows), step.id, step.ids)
		if errors.As(err, new(*Overlap)) != step.refused || err != nil && !step.refused {
			t.Fatalf("step %d, %+v: got %v", i, step, err)
		}
	}
	for group, want := range map[string]int64{"f": 0, "g": 917, "h": 1, "named": 4, "short": 4} {
		wantValue(t, node.Client(), group, "views", want)
	}
	wantValue(t, node.Client(), "g", "gifts", 5)
}

// The first run stops among the users of a counter, so the rest of that counter's rows find its mark.
func TestInterruptedMergeIsNotTakenForAnotherOne(t *testing.T) {
	for _, ids := range []MergeIDs{AllIDs, fewIDs} {
		calls := servertest.Start(t).Client()
		table := posts(t, 0, 2, 2, 3*mergeRowsMax)
		first := Merge{Table: table, Cluster: &interrupted{calls, 2}, Keys: MergeKeys{Sums: []string{"likes"}}, ID: table.Hash, IDs: ids}
		if _, err := first.Write(t.Context(), noProgress); !errors.As(err, new(*Incomplete)) {
			t.Fatalf("the first run has not stopped: %v", err)
		}
		if err := checkAndMerge(t, calls, table, "", AllIDs); err != nil {
			t.Fatal(err)
		}
		wantPosts(t, calls, 2, 2, 3*mergeRowsMax)
	}
}

// Keys of the Redis port give groups much longer IDs than others have.
func TestMarksOfLongGroupsFitIntoRequests(t *testing.T) {
	calls := servertest.Start(t).Client()
	table := new(Table)
	for i := range mergeRowsMax {
		key := strings.Repeat("x", 4000) + strings.Repeat("y", i)
		table.rows = append(table.rows, Row{Group: counter.GroupOfKey(0, key), Key: "value", Value: 1})
	}
	table.finish(now.UnixMilli())
	if err := checkAndMerge(t, calls, table, "", AllIDs); err != nil {
		t.Fatal(err)
	}
	wantValue(t, calls, table.rows[0].Group, "value", 1)
}
