package bulk

import (
	"fmt"
	"strings"
	"testing"

	"tally/server/servertest"
)

// posts returns the groups from first to before end, each with three counters.
func posts(t *testing.T, first, end int) *Table {
	var file strings.Builder
	for i := first; i < end; i++ {
		fmt.Fprintf(&file, "post:%d,views,,9\npost:%[1]d,shares,,2\npost:%[1]d,clicks,,3\n", i)
	}
	return parse(t, usersHeader+file.String())
}

func fitAndWrite(t *testing.T, m Merge, memory Memory) error {
	m, _, err := m.Fit(t.Context(), memory)
	if err == nil {
		_, err = m.Write(t.Context(), noProgress)
	}
	return err
}

func TestMergeRestoresHalfOfTheMemory(t *testing.T) {
	calls := servertest.Start(t).Client()
	used := func() (bytes uint64) {
		overview, err := calls.Overview(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, node := range overview.Nodes {
			bytes = node.StateBytes
		}
		return bytes
	}
	merge := Merge{Table: posts(t, 0, 500), Cluster: calls}
	if err := merge.Table.Write(t.Context(), calls, noProgress); err != nil {
		t.Fatal(err)
	}
	half := used()
	if _, err := calls.DeleteGroups(t.Context(), "post:"); err != nil {
		t.Fatal(err)
	}
	err := fitAndWrite(t, merge, Memory{BytesMax: half})
	if !strings.Contains(fmt.Sprint(err), "need at least") || used() != 0 {
		t.Fatalf("without room: got %v, and %d bytes are used", err, used())
	}
	for range 2 {
		if err := fitAndWrite(t, merge, Memory{used(), 2 * half}); err != nil || used() > 2*half*9/10 {
			t.Fatalf("got %v, and %d of %d bytes are used", err, used(), 2*half)
		}
		wantValue(t, calls, "post:499", "views", 9)
	}
}

// With ample memory, a merge has the IDs of version 0.13.0.
func TestMergeCountsOnceIfTheMemoryChanges(t *testing.T) {
	calls := servertest.Start(t).Client()
	ample, short := Memory{}, Memory{Bytes: 95 << 20, BytesMax: 100 << 20}
	for _, run := range []struct {
		first, end int
		memory     Memory
	}{{10, 20, ample}, {0, 40, short}, {50, 60, short}, {40, 80, ample}} {
		if err := fitAndWrite(t, Merge{Table: posts(t, run.first, run.end), Cluster: calls}, run.memory); err != nil {
			t.Fatal(err)
		}
	}
	if err := fitAndWrite(t, Merge{Table: posts(t, 0, 80), Cluster: calls}, ample); !strings.Contains(fmt.Sprint(err), "overlaps two") {
		t.Errorf("with both kinds of IDs: got %v", err)
	}
	for i := range 80 {
		wantValue(t, calls, fmt.Sprint("post:", i), "views", 9)
	}
}
