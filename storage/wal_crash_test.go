package storage_test

import (
	"bytes"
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

// TestTornWritesDoNotReappear: two power cuts tear two writes at the same place in a segment. Their
// remains must not become entries that follow the next write.
func TestTornWritesDoNotReappear(t *testing.T) {
	dir := usedWith(t, storage.LogStoreWAL)
	segments, _ := filepath.Glob(filepath.Join(dir, "log.wal", "*.wal"))
	// Each write ends where an entry of the previous one begins, because its first entry is shorter
	// by the size of the frame that ends a write.
	const commitFrameBytes = 8
	write := func(last uint64, padding int) {
		store := mustOpen(t, dir)
		defer mustClose(t, store)
		batch := entries(1001, last)
		batch[0].Data = append(batch[0].Data, make([]byte, padding)...)
		mustStore(t, store.Log, batch)
	}
	before := mustRead(t, segments[0])
	before = before[:bytes.Index(before, []byte("entry 1000"))+512]
	loseFirstSector := func() {
		data := mustRead(t, segments[0])
		copy(data, before)
		mustWrite(t, segments[0], data)
	}
	write(1009, 1024)
	loseFirstSector()
	write(1005, 1024-commitFrameBytes)
	loseFirstSector()
	write(1001, 1024-2*commitFrameBytes)

	store := mustOpen(t, dir)
	defer mustClose(t, store)
	if last := bounds(t, store.Log)[1]; last != 1001 {
		t.Errorf("the log ends at %d, want 1001", last)
	}
}
