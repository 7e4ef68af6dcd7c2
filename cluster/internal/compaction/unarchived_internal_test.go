package compaction

import (
	"testing"

	"github.com/hashicorp/raft"
)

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

func TestEntriesFromBeforeARestartCount(t *testing.T) {
	const entryBytes, dataBytes, snapshot = 1000, 1000 - entryOverheadBytes, 100
	for _, c := range []struct{ first, archived, added, deletable uint64 }{
		{first: 1, archived: 80, deletable: 79},
		{first: 1, archived: 100, deletable: 99},
		{first: 1, archived: 0, deletable: 49},
		{first: 70, archived: 0, deletable: 68},
		{first: 1, archived: 80, added: 40, deletable: 89},
	} {
		log := raft.NewInmemStore()
		for index := c.first; index <= snapshot; index++ {
			if err := log.StoreLog(&raft.Log{Index: index, Data: make([]byte, dataBytes)}); err != nil {
				t.Fatal(err)
			}
		}
		u := Unarchived{Archived: func() uint64 { return c.archived }, BytesMax: 50 * entryBytes}
		u.resume(t.Context(), log, mark{index: snapshot})
		u.advance(mark{snapshot + c.added, c.added * dataBytes})
		if got := u.Deletable(); got != c.deletable {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
