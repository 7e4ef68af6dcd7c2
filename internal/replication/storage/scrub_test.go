package storage_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/replication/storage"
)

// TestScrubIsSlow: it reads 1 MiB per second, counts a small entry as 1 KiB, and can be cancelled.
func TestScrubIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mustOpen(t, t.TempDir())
		defer mustClose(t, store)
		mustStore(t, store.Log, entries(1, 2<<10))
		if err := snapshot(store.Snapshots, 1, strings.Repeat("x", 3<<20-1)); err != nil {
			t.Fatal(err)
		}
		for limit, want := range map[time.Duration]time.Duration{time.Hour: 5 * time.Second, time.Second: time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			began := time.Now()
			store.Scrub(ctx, 1)
			cancel()
			if took := time.Since(began); took != want || store.SnapshotUnreadable() || store.CorruptEntry() != 0 {
				t.Errorf("a scrub took %v, want %v, and found %t and %d", took, want, store.SnapshotUnreadable(), store.CorruptEntry())
			}
		}
	})
}

// TestScrubRepairsTheList: the node has the list of segments in memory.
func TestScrubRepairsTheList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := usedWith(t, storage.LogStoreWAL)
		store := mustOpen(t, dir)
		path := filepath.Join(dir, "log.wal", "wal-meta.db")
		mustReplace(t, path, "Segments", "Sefments")
		store.Scrub(t.Context(), 0)
		crashed := filepath.Join(t.TempDir(), "crashed")
		if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		mustClose(t, store)
		mustClose(t, mustOpen(t, crashed))
	})
}

// TestCorruptEntriesStayWithoutASnapshot: nothing is deleted that no intact snapshot has.
func TestCorruptEntriesStayWithoutASnapshot(t *testing.T) {
	dir := usedWith(t, storage.LogStoreWAL)
	store := mustOpen(t, dir)
	defer mustClose(t, store)
	if err := snapshot(store.Snapshots, 500, "state"); err != nil {
		t.Fatal(err)
	}
	if store.DropCorruptEntries(501) == nil {
		t.Error("an entry after the snapshot was deleted")
	}
	contents, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin"))
	mustReplace(t, contents[0], "state", "statf")
	if store.DropCorruptEntries(500) == nil || bounds(t, store.Log) != [2]uint64{1, 1000} {
		t.Error("entries were deleted although the snapshot is corrupt")
	}
}
