package storage_test

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"tally/storage"
)

// TestCrashWhileASegmentIsSealed: raft-wal first seals a segment, and then records that in its list
// of segments. After a crash in between, the log must still accept entries.
func TestCrashWhileASegmentIsSealed(t *testing.T) {
	fill := func(t *testing.T, log raft.LogStore) {
		large := entries(1001, 1001)
		large[0].Data = append(large[0].Data, make([]byte, wal.DefaultSegmentSize-1000)...)
		mustStore(t, log, large)
	}
	for _, tt := range []struct {
		name string
		seal func(t *testing.T, log raft.LogStore)
		torn bool
		last uint64
	}{
		{"full", fill, false, 1001},
		{"full after a torn write", fill, true, 1000},
		{"cut off", func(t *testing.T, log raft.LogStore) { mustDelete(t, log, 901, 1000) }, false, 1000},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := usedWith(t, storage.LogStoreWAL)
			list := filepath.Join(dir, "log.wal", "wal-meta.db")
			before := mustRead(t, list)
			store := mustOpen(t, dir)
			tt.seal(t, store.Log)
			mustClose(t, store)
			mustWrite(t, list, before)
			if tt.torn {
				segments, _ := filepath.Glob(filepath.Join(dir, "log.wal", "*.wal"))
				mustReplace(t, segments[0], "entry 1001", "torn write")
			}

			for next := tt.last + 1; next <= tt.last+5; next += 2 {
				store := mustOpen(t, dir)
				mustStore(t, store.Log, entries(next, next))
				mustStore(t, store.Log, entries(next+1, next+1))
				for index := uint64(1); index < next; index++ {
					var entry raft.Log
					if err := store.Log.GetLog(index, &entry); err != nil || entry.Index != index {
						t.Fatalf("entry %d has the index %d: %v", index, entry.Index, err)
					}
				}
				mustClose(t, store)
			}
		})
	}
}
