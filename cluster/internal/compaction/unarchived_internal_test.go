package compaction

import "testing"

func TestUnarchivedEntriesStayWithinTheLimit(t *testing.T) {
	const entryBytes = 1000
	var archived, index uint64
	u := Unarchived{Archived: func() uint64 { return archived }, BytesMax: 50 * entryBytes}
	for _, step := range []struct{ applied, archived, deletable uint64 }{
		{applied: 10, archived: 0, deletable: 0},
		{applied: 20, archived: 15, deletable: 14},
		{applied: 65, archived: 15, deletable: 14},
		{applied: 500, archived: 15, deletable: 449},
		{applied: 501, archived: 501, deletable: 500},
	} {
		archived = step.archived
		for ; index <= step.applied; index++ {
			u.advance(mark{index, index * (entryBytes - entryOverheadBytes)})
		}
		if got := u.Deletable(); got != step.deletable || len(u.marks) > marksMax {
			t.Errorf("%+v: got %d, and %d marks", step, got, len(u.marks))
		}
	}
}
