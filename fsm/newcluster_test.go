package fsm_test

import (
	"bytes"
	"io"
	"testing"
	"time"

	"tally/fsm"
)

// A new cluster has the counters of the old one, with revisions that the old one never had.
func TestBeginCluster(t *testing.T) {
	old := newNode(t, fsm.Config{})
	old.apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: "old"})
	old.apply(fsm.Command{Type: fsm.TypeMember, Member: fsm.Member{ID: "n1", Incarnation: "old"}})
	old.mutate(set("room", by("likes", 5)))
	old.apply(under("key", mutation(increase("other", by("likes", 6)))))
	var backup bytes.Buffer
	if err := old.Backup(&backup); err != nil {
		t.Fatal(err)
	}
	m := fsm.NewMachine(fsm.Config{})
	if err := m.Restore(io.NopCloser(&backup)); err != nil {
		t.Fatal(err)
	}
	before := m.Contents()
	member := fsm.Member{ID: "r1", Incarnation: "new"}
	index, term := m.BeginCluster("next", member)
	if index != fsm.LogStartInterval || term == 0 || m.AppliedIndex() != index {
		t.Errorf("the log starts at %d in term %d, and %d is applied", index, term, m.AppliedIndex())
	}
	if members := m.Members(); len(members) != 1 || members[0] != member {
		t.Errorf("the members are %v", members)
	}
	want := before
	want.ClusterID, want.Index = "next", index
	if got := m.Contents(); got != want || got.Counters != 2 || got.Keys != 1 {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for group, value := range map[string]int64{"room": 5, "other": 6} {
		r := m.Read(group, nil)
		if r.ModRevision != index || len(r.Counters) != 1 || r.Counters[0] != by("likes", value) {
			t.Errorf("got %+v", r)
		}
	}

	// The new state is valid, and the next cluster starts later.
	backup.Reset()
	if err := m.Backup(&backup); err != nil {
		t.Fatal(err)
	}
	if err := m.Restore(io.NopCloser(&backup)); err != nil {
		t.Fatal(err)
	}
	if next, _ := m.BeginCluster("third", member); next != 2*fsm.LogStartInterval {
		t.Errorf("the third cluster starts at %d", next)
	}
}

// Pages ignore revisions that they have seen, so a later restore must have higher ones.
func TestRestoresOfTheSameDataDiffer(t *testing.T) {
	member := fsm.Member{ID: "n1", Incarnation: "new"}
	today := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, now := range map[string]time.Time{
		"a right clock":           today.Add(time.Hour),
		"a clock behind the data": today.Add(-time.Hour),
		"a clock that is not set": time.Unix(100, 0),
		"a clock before 1970":     time.Unix(-100, 0),
		"a clock far ahead":       today.AddDate(300, 0, 0),
	} {
		restore := func(at time.Time) (source, start uint64) {
			m := fsm.NewMachine(fsm.Config{})
			source, _ = m.BeginClusterAt("source", member, today)
			start, _ = m.BeginClusterAt("new", member, at)
			return source, start
		}
		source, first := restore(now)
		_, second := restore(now.Add(time.Second))
		if first < source+1e9 || second != first+1e6 || second >= 1<<53 {
			t.Errorf("%s: the source began at %d, and its restores at %d and %d", name, source, first, second)
		}
	}
}
