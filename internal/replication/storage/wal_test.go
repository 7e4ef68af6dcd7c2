package storage_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"tally/internal/replication/storage"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
)

// eachLogStore runs a test with every kind of log.
func eachLogStore(t *testing.T, test func(t *testing.T, kind storage.LogStore)) {
	t.Helper()
	for _, kind := range storage.LogStores() {
		t.Run(string(kind), func(t *testing.T) { test(t, kind) })
	}
}

func mustOpenWith(tb testing.TB, dir string, kind storage.LogStore) *storage.Store {
	tb.Helper()
	config := fileConfig(tb, dir)
	config.LogStore = kind
	store, err := storage.Open(config)
	if err != nil {
		tb.Fatal(err)
	}
	return store
}

// usedWith creates a data directory of n1 with 1,000 entries.
func usedWith(tb testing.TB, kind storage.LogStore) string {
	tb.Helper()
	dir := filepath.Join(tb.TempDir(), "data")
	store := mustOpenWith(tb, dir, kind)
	defer mustClose(tb, store)
	mustStore(tb, store.Log, entries(1, 1000))
	return dir
}

func mustDelete(tb testing.TB, log raft.LogStore, from, to uint64) {
	tb.Helper()
	if err := log.DeleteRange(from, to); err != nil {
		tb.Fatal(err)
	}
}

// TestLogOverRestarts checks the entries after the log was closed and opened again.
func TestLogOverRestarts(t *testing.T) {
	tests := []struct {
		name   string
		change func(tb testing.TB, log raft.LogStore)
		want   [2]uint64
	}{
		{"as it was", func(testing.TB, raft.LogStore) {}, [2]uint64{1, 1000}},
		{"compacted", func(tb testing.TB, log raft.LogStore) { mustDelete(tb, log, 1, 600) }, [2]uint64{601, 1000}},
		{"cut off and continued", func(tb testing.TB, log raft.LogStore) {
			mustDelete(tb, log, 901, 1000)
			mustStore(tb, log, entries(901, 950))
		}, [2]uint64{1, 950}},
		{"emptied and begun far above", func(tb testing.TB, log raft.LogStore) {
			mustDelete(tb, log, 1, 1000)
			mustStore(tb, log, entries(1<<32, 1<<32+5))
		}, [2]uint64{1 << 32, 1<<32 + 5}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			eachLogStore(t, func(t *testing.T, kind storage.LogStore) {
				dir := usedWith(t, kind)
				store := mustOpenWith(t, dir, kind)
				tt.change(t, store.Log)
				if tt.want[0] > 1000 { // not damage, but what follows a snapshot
					if err := snapshot(store.Snapshots, tt.want[0]-1, "state"); err != nil {
						t.Fatal(err)
					}
				} else if err := snapshot(store.Snapshots, 700, "state"); err != nil {
					t.Fatal(err)
				}
				mustClose(t, store)

				store = mustOpenWith(t, dir, kind)
				defer mustClose(t, store)
				if got := bounds(t, store.Log); got != tt.want {
					t.Fatalf("the log goes from %d to %d, want %d to %d", got[0], got[1], tt.want[0], tt.want[1])
				}
				for _, index := range tt.want {
					var entry raft.Log
					if err := store.Log.GetLog(index, &entry); err != nil || entry.Index != index || len(entry.Data) == 0 {
						t.Errorf("entry %d: %+v, %v", index, entry, err)
					}
				}
				for _, index := range []uint64{tt.want[0] - 1, tt.want[1] + 1} {
					if err := store.Log.GetLog(index, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
						t.Errorf("entry %d: %v, want %v", index, err, raft.ErrLogNotFound)
					}
				}
			})
		})
	}
}

func TestOpenRefusesUnknownLogStore(t *testing.T) {
	config := fileConfig(t, t.TempDir())
	config.LogStore = "paper"
	if _, err := storage.Open(config); err == nil || !strings.Contains(err.Error(), "[wal boltdb]") {
		t.Errorf("got %v", err)
	}
}

func TestOpenRefusesDamagedWAL(t *testing.T) {
	need.Slow(t)
	tests := []struct {
		name   string
		damage func(t *testing.T, dir string)
		text   string
	}{
		{"no log", func(t *testing.T, dir string) {
			mustRemove(t, filepath.Join(dir, "log.wal"))
		}, "log.wal or log.bolt is missing"},
		{"no list of segments", func(t *testing.T, dir string) {
			mustRemove(t, filepath.Join(dir, "log.wal", "wal-meta.db"))
		}, "log.wal/wal-meta.db is missing"},
		{"an emptied list of segments", func(t *testing.T, dir string) {
			mustTruncate(t, filepath.Join(dir, "log.wal", "wal-meta.db"), 0)
		}, "log.wal"},
		{"a list of segments that is something else", func(t *testing.T, dir string) {
			mustWrite(t, filepath.Join(dir, "log.wal", "wal-meta.db"), make([]byte, 1<<16))
		}, "log.wal"},
		{"a list of segments without a bucket", func(t *testing.T, dir string) {
			mustReplace(t, filepath.Join(dir, "log.wal", "wal-meta.db"), "stable", "stablf")
		}, "log.wal"},
		{"the log of another directory", func(t *testing.T, dir string) {
			mustRemove(t, filepath.Join(dir, "log.wal"))
			if err := os.Rename(filepath.Join(usedWith(t, storage.LogStoreWAL), "log.wal"), filepath.Join(dir, "log.wal")); err != nil {
				t.Fatal(err)
			}
		}, "log.wal belongs to the incarnation"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := usedWith(t, storage.LogStoreWAL)
			tt.damage(t, dir)
			config := fileConfig(t, dir)
			config.LogStore = storage.LogStoreWAL
			for range 2 {
				store, err := storage.Open(config)
				if err == nil {
					mustClose(t, store)
				}
				if !errors.Is(err, storage.ErrDamaged) || !strings.Contains(errorText(err), tt.text) {
					t.Errorf("got %v, want %v with %q", err, storage.ErrDamaged, tt.text)
				}
			}
		})
	}
}

// mustReplace replaces a text in a file by another one of the same length, like a bad sector.
func mustReplace(t *testing.T, path, old, replacement string) {
	t.Helper()
	data := mustRead(t, path)
	if !bytes.Contains(data, []byte(old)) {
		t.Fatalf("%s has no %q", path, old)
	}
	mustWrite(t, path, bytes.ReplaceAll(data, []byte(old), []byte(replacement)))
}

// TestLogStoreOfTheDirectory: without a log store in its configuration, a node uses the one that its
// data directory has. A new directory gets wal.
func TestLogStoreOfTheDirectory(t *testing.T) {
	need.Slow(t)
	for created, want := range map[storage.LogStore]storage.LogStore{"": "wal", "wal": "wal", "boltdb": "boltdb"} {
		dir := usedWith(t, created)
		mustClose(t, mustOpen(t, dir))
		if _, got, err := storage.Owner(dir); got != want {
			t.Errorf("a directory that was created with %q has %q: %v", created, got, err)
		}
		if err := storage.Replace(fileConfig(t, dir), func(_, _ *storage.Store) error { return nil }); err != nil {
			t.Fatal(err)
		}
		if _, got, err := storage.Owner(dir); got != want {
			t.Errorf("its replacement has %q, want %q: %v", got, want, err)
		}
	}
}

// TestRaftIsNotToldToEmptyTheLog: after Raft has installed a snapshot, it empties a monotonic
// log, including acknowledged entries that follow the snapshot.
func TestRaftIsNotToldToEmptyTheLog(t *testing.T) {
	eachLogStore(t, func(t *testing.T, kind storage.LogStore) {
		store := mustOpenWith(t, t.TempDir(), kind)
		defer mustClose(t, store)
		if monotonic, ok := store.Log.(raft.MonotonicLogStore); ok && monotonic.IsMonotonic() {
			t.Error("the log says that it is monotonic")
		}
	})
}

// TestDeleteRangeOfMonotonicLog: old entries in segments are deleted at once, because chunks
// would only cost commits.
func TestDeleteRangeOfMonotonicLog(t *testing.T) {
	disk := memdisk.NewMonotonic()
	store, _ := mustAssemble(t, disk)
	mustStore(t, store.Log, entries(1, 10000))
	mustDelete(t, store.Log, 1, 9000)
	if got := disk.Calls(storage.OpDeleteRange); got != 1 {
		t.Errorf("%d steps, want 1", got)
	}
	if got, want := bounds(t, store.Log), [2]uint64{9001, 10000}; got != want {
		t.Errorf("the log goes from %d to %d, want %d to %d", got[0], got[1], want[0], want[1])
	}
}

// TestFailureNamesTheDetectedLog opens a directory without naming its log store.
func TestFailureNamesTheDetectedLog(t *testing.T) {
	config := fileConfig(t, usedWith(t, storage.LogStoreWAL))
	config.Fatal = func(error) {}
	store, err := storage.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, store)
	err = store.Log.StoreLogs(entries(2000, 2000)) // a WAL refuses gaps
	if !strings.Contains(errorText(err), "log.wal") {
		t.Errorf("got %v, want the name log.wal", err)
	}
}

// TestDeletedEntriesAreNotFound: a leader reads old entries for a follower while it deletes them.
// That must not look like a failure of the disk.
func TestDeletedEntriesAreNotFound(t *testing.T) {
	need.Slow(t)
	eachLogStore(t, func(t *testing.T, kind storage.LogStore) {
		store := mustOpen(t, usedWith(t, kind))
		defer mustClose(t, store)
		mustDelete(t, store.Log, 1, 600)
		if err := store.Log.GetLog(600, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("a deleted entry: %v, want %v", err, raft.ErrLogNotFound)
		}

		var readers sync.WaitGroup
		defer readers.Wait()
		var done atomic.Bool
		defer done.Store(true)
		for range 4 {
			readers.Go(func() {
				for !done.Load() && !t.Failed() { // Config.Fatal fails the test
					first, _ := store.Log.FirstIndex()
					_ = store.Log.GetLog(first, &raft.Log{})
				}
			})
		}
		for next := uint64(1001); next <= 1020; next++ {
			mustStore(t, store.Log, entries(next, next+1))
			mustDelete(t, store.Log, next+1, next+1) // a WAL begins a new segment
			mustDelete(t, store.Log, 1, next-1)
		}
	})
}

// TestDamageAfterTheStart: the batches are verified at the start, and each entry again when it is read.
func TestDamageAfterTheStart(t *testing.T) {
	need.Slow(t)
	for name, before := range map[string]int{"index": 4, "term": 3, "type": 2, "size": 1, "data": 0} { // one byte each
		config := fileConfig(t, usedWith(t, storage.LogStoreWAL))
		config.Fatal = func(error) {}
		store, err := storage.Open(config)
		if err != nil {
			t.Fatal(err)
		}
		segments, _ := filepath.Glob(filepath.Join(config.Dir, "log.wal", "*.wal"))
		data := mustRead(t, segments[0])[:1<<10]
		data[bytes.Index(data, []byte("entry 2"))-before] ^= 1
		mustWrite(t, segments[0], data)
		var entry raft.Log
		if err := store.Log.GetLog(1, &entry); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if err := store.Log.GetLog(2, &entry); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("%s: got %+v, %v", name, entry, err)
		}
		mustClose(t, store)
	}
}
