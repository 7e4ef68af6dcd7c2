package storage_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"tally/internal/replication/storage"
	"tally/internal/testkit/need"
)

// used creates a data directory of n1 with a term, a vote, 1,000 entries and a snapshot at
// 400. Its log is log.bolt; wal_test.go damages log.wal.
func used(tb testing.TB) string {
	tb.Helper()
	dir := filepath.Join(tb.TempDir(), "data")
	store := mustOpenWith(tb, dir, storage.LogStoreBolt)
	defer mustClose(tb, store)
	mustStore(tb, store.Log, entries(1, 1000))
	if err := store.Stable.SetUint64([]byte("CurrentTerm"), 7); err != nil {
		tb.Fatal(err)
	}
	saveVote(tb, store.Stable, 7, "n2")
	if err := snapshot(store.Snapshots, 400, "the state at 400"); err != nil {
		tb.Fatal(err)
	}
	return dir
}

func mustRead(tb testing.TB, path string) []byte {
	tb.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		tb.Fatal(err)
	}
	return data
}

func mustWrite(tb testing.TB, path string, data []byte) {
	tb.Helper()
	if err := os.WriteFile(path, data, 0o600); err != nil {
		tb.Fatal(err)
	}
}

func mustRemove(tb testing.TB, path string) {
	tb.Helper()
	if err := os.RemoveAll(path); err != nil {
		tb.Fatal(err)
	}
}

func mustTruncate(tb testing.TB, path string, size int64) {
	tb.Helper()
	if err := os.Truncate(path, size); err != nil {
		tb.Fatal(err)
	}
}

// editIdentity changes values in node.json.
func editIdentity(tb testing.TB, dir string, values map[string]any) {
	tb.Helper()
	path := filepath.Join(dir, "node.json")
	document := map[string]any{}
	if err := json.Unmarshal(mustRead(tb, path), &document); err != nil {
		tb.Fatal(err)
	}
	maps.Copy(document, values)
	data, err := json.Marshal(document)
	if err != nil {
		tb.Fatal(err)
	}
	mustWrite(tb, path, data)
}

func TestOpenRefuses(t *testing.T) {
	need.Slow(t)
	tests := []struct {
		name   string
		damage func(t *testing.T, dir string)
		want   error
		text   string // in the message
	}{
		{"the data of another node", func(t *testing.T, dir string) {
			editIdentity(t, dir, map[string]any{"nodeId": "n2"})
		}, storage.ErrOtherNode, "start it with the node ID n2"},
		{"the data of a cluster of a higher level", func(t *testing.T, dir string) {
			editIdentity(t, dir, map[string]any{"level": 2, "shape": "unknown"})
		}, storage.ErrHigherLevel, "upgrade this node first"},
		{"no level", func(t *testing.T, dir string) {
			editIdentity(t, dir, map[string]any{"level": 0})
		}, storage.ErrDamaged, "no level"},
		{"no node ID", func(t *testing.T, dir string) {
			editIdentity(t, dir, map[string]any{"nodeId": ""})
		}, storage.ErrDamaged, "has no node ID"},
		{"a short incarnation", func(t *testing.T, dir string) {
			editIdentity(t, dir, map[string]any{"incarnation": "abcd"})
		}, storage.ErrDamaged, "32 hexadecimal digits"},
		{"another incarnation", func(t *testing.T, dir string) {
			editIdentity(t, dir, map[string]any{"incarnation": strings.Repeat("ab", 16)})
		}, storage.ErrDamaged, "log.bolt belongs to the incarnation"},
		{"a torn identity", func(t *testing.T, dir string) {
			path := filepath.Join(dir, "node.json")
			mustTruncate(t, path, int64(len(mustRead(t, path))/2))
		}, storage.ErrDamaged, "node.json cannot be read"},
		{"an empty identity", func(t *testing.T, dir string) {
			mustTruncate(t, filepath.Join(dir, "node.json"), 0)
		}, storage.ErrDamaged, "node.json cannot be read"},
		{"two identities", func(t *testing.T, dir string) {
			path := filepath.Join(dir, "node.json")
			mustWrite(t, path, append(mustRead(t, path), mustRead(t, path)...))
		}, storage.ErrDamaged, "node.json"},
		{"no identity", func(t *testing.T, dir string) {
			mustRemove(t, filepath.Join(dir, "node.json"))
		}, storage.ErrDamaged, "log.bolt exists but node.json is missing"},
		{"no identity but snapshots", func(t *testing.T, dir string) {
			mustRemove(t, filepath.Join(dir, "node.json"))
			mustRemove(t, filepath.Join(dir, "log.bolt"))
			mustRemove(t, filepath.Join(dir, "stable.bolt"))
		}, storage.ErrDamaged, "snapshots exists but node.json is missing"},
		{"no log", func(t *testing.T, dir string) {
			mustRemove(t, filepath.Join(dir, "log.bolt"))
		}, storage.ErrDamaged, "log.bolt is missing"},
		{"no stable store", func(t *testing.T, dir string) {
			mustRemove(t, filepath.Join(dir, "stable.bolt"))
		}, storage.ErrDamaged, "stable.bolt is missing"},
		{"an emptied log", func(t *testing.T, dir string) {
			mustTruncate(t, filepath.Join(dir, "log.bolt"), 0)
		}, storage.ErrDamaged, "log.bolt is empty"},
		{"a log that is cut off", func(t *testing.T, dir string) {
			mustTruncate(t, filepath.Join(dir, "log.bolt"), 40960)
		}, storage.ErrDamaged, "truncated: it has 40960 of"},
		{"a log of a few bytes", func(t *testing.T, dir string) {
			mustTruncate(t, filepath.Join(dir, "log.bolt"), 100)
		}, storage.ErrDamaged, "log.bolt"},
		{"a log that is something else", func(t *testing.T, dir string) {
			mustWrite(t, filepath.Join(dir, "log.bolt"), make([]byte, 1<<16))
		}, storage.ErrDamaged, "log.bolt"},
		{"a log whose pages are something else", func(t *testing.T, dir string) {
			overwrite(t, filepath.Join(dir, "log.bolt"), int64(2*os.Getpagesize()))
		}, storage.ErrDamaged, "log.bolt"},
		{"the log of another directory", func(t *testing.T, dir string) {
			mustWrite(t, filepath.Join(dir, "log.bolt"), mustRead(t, filepath.Join(used(t), "log.bolt")))
		}, storage.ErrDamaged, "log.bolt belongs to the incarnation"},
		{"the stable store of another directory", func(t *testing.T, dir string) {
			mustWrite(t, filepath.Join(dir, "stable.bolt"), mustRead(t, filepath.Join(used(t), "stable.bolt")))
		}, storage.ErrDamaged, "stable.bolt belongs to the incarnation"},
		{"a log that begins after the lost snapshots", func(t *testing.T, dir string) {
			store := mustOpen(t, dir)
			if err := store.Log.DeleteRange(1, 400); err != nil {
				t.Fatal(err)
			}
			mustClose(t, store)
			mustRemove(t, filepath.Join(dir, "snapshots"))
		}, storage.ErrDamaged, "the log begins at index 401, but the newest snapshot ends at 0"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := used(t)
			tt.damage(t, dir)
			// Twice, because the first attempt must not repair anything.
			for range 2 {
				store, err := storage.Open(fileConfig(t, dir))
				if err == nil {
					mustClose(t, store)
				}
				if !errors.Is(err, tt.want) || !strings.Contains(errorText(err), tt.text) || !strings.Contains(errorText(err), dir) {
					t.Errorf("got %v, want %v with %q and the directory", err, tt.want, tt.text)
				}
			}
		})
	}
}

// overwrite replaces the content of a file from offset on.
func overwrite(tb testing.TB, path string, offset int64) {
	tb.Helper()
	data := mustRead(tb, path)
	for i := offset; i < int64(len(data)); i++ {
		data[i] = 0x5a
	}
	mustWrite(tb, path, data)
}

func TestOpenKeepsData(t *testing.T) {
	dir := used(t)
	store := mustOpen(t, dir)
	defer mustClose(t, store)
	if got, want := bounds(t, store.Log), [2]uint64{1, 1000}; got != want {
		t.Errorf("the log goes from %d to %d", got[0], got[1])
	}
	var entry raft.Log
	if err := store.Log.GetLog(1000, &entry); err != nil || string(entry.Data) != "entry 1000" || entry.Term != 1 {
		t.Errorf("got %+v, %v", entry, err)
	}
	if term, err := store.Stable.GetUint64([]byte("CurrentTerm")); term != 7 || err != nil {
		t.Errorf("term %d, %v", term, err)
	}
	if term, candidate := lastVote(t, store.Stable); term != 7 || candidate != "n2" {
		t.Errorf("voted for %q in term %d", candidate, term)
	}
	list, err := store.Snapshots.List()
	if err != nil || len(list) != 1 || list[0].Index != 400 {
		t.Fatalf("snapshots %v, %v", list, err)
	}
	_, content, err := store.Snapshots.Open(list[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	if data, err := io.ReadAll(content); string(data) != "the state at 400" || err != nil {
		t.Errorf("snapshot %q, %v", data, err)
	}
}

func TestIdentityOverRestarts(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "deep", "data")
	store := mustOpen(t, dir)
	identity, ok, err := store.Identity.Load()
	if err != nil || !ok || identity.NodeID != "n1" || len(identity.Incarnation) != 32 {
		t.Fatalf("got %+v, %v, %v", identity, ok, err)
	}
	identity.ClusterID = "c1"
	identity.Incarnations = map[string]string{"n2": "another"}
	if err := store.Identity.Save(identity); err != nil {
		t.Fatal(err)
	}
	mustClose(t, store)

	store = mustOpen(t, dir)
	defer mustClose(t, store)
	again, ok, err := store.Identity.Load()
	if err != nil || !ok || fmt.Sprint(again) != fmt.Sprint(identity) {
		t.Errorf("got %+v, %v, %v, want %+v", again, ok, err, identity)
	}

	other := mustOpen(t, t.TempDir())
	defer mustClose(t, other)
	if theirs, _, err := other.Identity.Load(); err != nil || theirs.Incarnation == identity.Incarnation {
		t.Errorf("two directories have the incarnation %s (%v)", theirs.Incarnation, err)
	}
}

// TestInterruptedFirstStart: the first start was interrupted after the identity was saved, by a
// crash or a full disk. Raft has neither voted nor acknowledged anything yet, so the next start
// completes it.
func TestInterruptedFirstStart(t *testing.T) {
	need.Slow(t)
	half := func(t *testing.T, path string) { mustTruncate(t, path, int64(2*os.Getpagesize())) } // of four pages
	for logStore, log := range map[storage.LogStore]string{storage.LogStoreBolt: "log.bolt", storage.LogStoreWAL: "log.wal/wal-meta.db"} {
		for name, interrupt := range map[string]func(t *testing.T, dir string){
			"no log":            func(t *testing.T, dir string) { mustRemove(t, filepath.Join(dir, log)) },
			"half a log":        func(t *testing.T, dir string) { half(t, filepath.Join(dir, log)) },
			"no stable store":   func(t *testing.T, dir string) { mustRemove(t, filepath.Join(dir, "stable.bolt")) },
			"half stable store": func(t *testing.T, dir string) { half(t, filepath.Join(dir, "stable.bolt")) },
			"no snapshots":      func(t *testing.T, dir string) { mustRemove(t, filepath.Join(dir, "snapshots")) },
		} {
			t.Run(fmt.Sprint(logStore, " ", name), func(t *testing.T) {
				config := fileConfig(t, t.TempDir())
				config.LogStore = logStore
				before := identityOf(t, config)
				editIdentity(t, config.Dir, map[string]any{"filesCreated": false})
				interrupt(t, config.Dir)
				if after := identityOf(t, config); after.Incarnation != before.Incarnation {
					t.Errorf("the incarnation changed from %s to %s", before.Incarnation, after.Incarnation)
				}
			})
		}
	}
}

// One damaged bit can turn filesCreated into an unknown field. The next start must not be taken for
// the first one, which deletes the log and the votes.
func TestDamagedIdentityKeepsTheLog(t *testing.T) {
	dir := used(t)
	editIdentity(t, dir, map[string]any{"clusterId": "c1", "filesCreated": nil})
	store := mustOpen(t, dir)
	defer mustClose(t, store)
	if got, want := bounds(t, store.Log), [2]uint64{1, 1000}; got != want {
		t.Errorf("the log goes from %d to %d", got[0], got[1])
	}
}

// identityOf returns the identity in a data directory.
func identityOf(t *testing.T, config storage.Config) storage.Identity {
	t.Helper()
	store, err := storage.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, store)
	identity, _, err := store.Identity.Load()
	if err != nil {
		t.Fatal(err)
	}
	return identity
}

func TestUnfinishedFilesAreRemoved(t *testing.T) {
	dir := used(t)
	leftovers := []string{
		filepath.Join(dir, "node.json.tmp"),
		filepath.Join(dir, "snapshots", "1-500-17.tmp"),
	}
	mustWrite(t, leftovers[0], []byte(`{"version": 1, "nodeI`))
	if err := os.Mkdir(leftovers[1], 0o700); err != nil {
		t.Fatal(err)
	}
	mustWrite(t, filepath.Join(leftovers[1], "state.bin"), []byte("half"))
	mustClose(t, mustOpen(t, dir))
	for _, path := range leftovers {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is still there (%v)", path, err)
		}
	}
}

func TestInUse(t *testing.T) {
	dir := used(t)
	store := mustOpen(t, dir)
	_, err := storage.Open(fileConfig(t, dir))
	if !errors.Is(err, storage.ErrInUse) || !strings.Contains(errorText(err), fmt.Sprintf("process %d", os.Getpid())) {
		t.Errorf("got %v, want %v with the process", err, storage.ErrInUse)
	}
	mustClose(t, store)
	mustClose(t, mustOpen(t, dir))
}

// TestPermissions: only the node's user can read the files.
func TestPermissions(t *testing.T) {
	dir := used(t)
	for path, want := range map[string]fs.FileMode{
		dir:                               fs.ModeDir | 0o700,
		filepath.Join(dir, "snapshots"):   fs.ModeDir | 0o700,
		filepath.Join(dir, "LOCK"):        0o600,
		filepath.Join(dir, "node.json"):   0o600,
		filepath.Join(dir, "log.bolt"):    0o600,
		filepath.Join(dir, "stable.bolt"): 0o600,
	} {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode() != want {
			t.Errorf("%s is %v, want %v", path, info.Mode(), want)
		}
	}
}

// TestOtherDirectoriesAreLeftAlone: a directory that is not for the data of a node stays as it is.
func TestOtherDirectoriesAreLeftAlone(t *testing.T) {
	for name, test := range map[string]struct {
		files []string
		mode  fs.FileMode
		want  string // in the error; empty: it is accepted
	}{
		"empty":                {nil, 0o755, ""},
		"a new file system":    {[]string{"lost+found"}, 0o755, ""},
		"data set aside":       {[]string{"lost+found", "old"}, 0o755, ""},
		"an interrupted start": {[]string{"LOCK", "node.json.tmp"}, 0o755, ""},
		"files of others":      {[]string{"lost+found", "passwd", "passwd.tmp"}, 0o755, "such as passwd; choose a new or an empty directory"},
		"one name of a node":   {[]string{"passwd", "replacement"}, 0o755, "such as passwd"},
		"writable by everyone": {nil, 0o777, "chmod o-w"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, file := range test.files {
				mustWrite(t, filepath.Join(dir, file), nil)
			}
			if err := os.Chmod(dir, test.mode); err != nil {
				t.Fatal(err)
			}
			store, err := storage.Open(fileConfig(t, dir))
			if err == nil {
				mustClose(t, store)
			}
			if test.want == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}
			if !strings.Contains(errorText(err), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
			entries, err := os.ReadDir(dir)
			if err != nil || len(entries) != len(test.files) {
				t.Errorf("the directory has %v now, %v", entries, err)
			}
		})
	}
}

func TestOpenNeedsItsConfiguration(t *testing.T) {
	fatal := func(error) {}
	for name, config := range map[string]storage.Config{
		"no directory":       {NodeID: "n1", Fatal: fatal},
		"no node ID":         {Dir: t.TempDir(), Fatal: fatal},
		"no Fatal":           {Dir: t.TempDir(), NodeID: "n1"},
		"a negative timeout": {Dir: t.TempDir(), NodeID: "n1", Fatal: fatal, Timeout: -1},
	} {
		if store, err := storage.Open(config); err == nil {
			mustClose(t, store)
			t.Errorf("%s: opened", name)
		}
	}
}

// TestFaultWhileRunning: reading a truncated file is a fault in the mapped memory. It must
// stop the node like any other error, and not crash the program.
func TestFaultWhileRunning(t *testing.T) {
	dir := used(t)
	f := &fatals{}
	store, err := storage.Open(storage.Config{Dir: dir, NodeID: "n1", Fatal: f.fatal})
	if err != nil {
		t.Fatal(err)
	}
	mustTruncate(t, filepath.Join(dir, "log.bolt"), int64(2*os.Getpagesize()))
	if err := store.Log.GetLog(500, &raft.Log{}); err == nil {
		t.Error("an entry was read from a file that is gone")
	}
	if err := f.first(); !errors.Is(err, storage.ErrDamaged) || !strings.Contains(err.Error(), "get_log in "+filepath.Join(dir, "log.bolt")) {
		t.Errorf("got %v", err)
	}
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}

// TestDeleteRangeOfFile: deleting a range leaves all other entries.
func TestDeleteRangeOfFile(t *testing.T) {
	for name, tt := range map[string]struct{ from, to, first, last uint64 }{
		"prefix": {1, 7000, 7001, 10000},
		"suffix": {3001, 10000, 1, 3000},
	} {
		t.Run(name, func(t *testing.T) {
			eachLogStore(t, func(t *testing.T, kind storage.LogStore) {
				store := mustOpenWith(t, t.TempDir(), kind)
				defer mustClose(t, store)
				mustStore(t, store.Log, entries(1, 10000))
				if err := store.Log.DeleteRange(tt.from, tt.to); err != nil {
					t.Fatal(err)
				}
				var entry raft.Log
				for index := uint64(1); index <= 10000; index++ {
					err := store.Log.GetLog(index, &entry)
					if kept := index >= tt.first && index <= tt.last; kept != (err == nil) {
						t.Fatalf("entry %d: %v", index, err)
					}
				}
			})
		})
	}
}

// TestFailedSnapshotIsRemoved: a snapshot that fails leaves no files.
func TestFailedSnapshotIsRemoved(t *testing.T) {
	dir := used(t)
	f := &fatals{}
	store, err := storage.Open(storage.Config{Dir: dir, NodeID: "n1", Fatal: f.fatal})
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, store)
	sink, err := store.Snapshots.Create(raft.SnapshotVersionMax, 900, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "snapshots", sink.ID()+".tmp")
	// If meta.json is a directory, Raft's store fails after it has written the content.
	mustRemove(t, filepath.Join(path, "meta.json"))
	if err := os.Mkdir(filepath.Join(path, "meta.json"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err == nil || f.first() == nil {
		t.Errorf("got %v, %v", err, f.first())
	}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is still there (%v)", path, err)
	}
}

func TestFreeBytes(t *testing.T) {
	store := mustOpen(t, t.TempDir())
	defer mustClose(t, store)
	if n, err := store.FreeBytes(); err != nil || n == 0 {
		t.Errorf("%d bytes free, %v", n, err)
	}
}

// The library ignores a snapshot whose meta.json is damaged. An older snapshot can replace it only
// if the log has the entries between them. The log is empty after a snapshot from the leader.
func TestNewestSnapshotWithDamagedMetadata(t *testing.T) {
	for _, withLog := range []bool{true, false} {
		dir := t.TempDir()
		store := mustOpen(t, dir)
		if withLog {
			mustStore(t, store.Log, entries(1, 9))
		}
		if err := errors.Join(snapshot(store.Snapshots, 5, "older"), snapshot(store.Snapshots, 9, "newest"), store.Close()); err != nil {
			t.Fatal(err)
		}
		paths, err := filepath.Glob(filepath.Join(dir, "snapshots", "*-9-*", "meta.json"))
		if err != nil || len(paths) != 1 {
			t.Fatalf("snapshots %v, %v", paths, err)
		}
		if err := os.Truncate(paths[0], 10); err != nil {
			t.Fatal(err)
		}
		if store, err = storage.Open(fileConfig(t, dir)); err == nil {
			mustClose(t, store)
		}
		if withLog && err != nil || !withLog && !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("with a log: %t, error %v", withLog, err)
		}
	}
}

// With wrong members, a node would count a wrong majority. Snapshots of release 0.9.0 have no checksum.
func TestDamagedMembersOfASnapshot(t *testing.T) {
	need.Slow(t)
	members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "host:9101"}, {ID: "n2", Address: "host:9102", Suffrage: raft.Nonvoter}}}
	for _, damage := range [][2]string{
		{`"n2"`, `"n3"`}, {":9102", ":9103"}, {`"Suffrage":1`, `"Suffrage":0`}, {"Servers", "Servert"}, {`"ConfigurationIndex":4`, `"ConfigurationIndex":5`},
	} {
		dir := t.TempDir()
		store := mustOpen(t, dir)
		_, transport := raft.NewInmemTransport("")
		sink, err := store.Snapshots.Create(raft.SnapshotVersionMax, 9, 1, members, 4, transport)
		if err != nil || sink.Close() != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, "snapshots", sink.ID())
		intact := mustRead(t, filepath.Join(path, "meta.json"))
		mustReplace(t, filepath.Join(path, "meta.json"), damage[0], damage[1])
		if _, _, err := store.Snapshots.Open(sink.ID()); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("opening the snapshot with %s: %v", damage[1], err)
		}
		mustClose(t, store)
		if _, err := storage.Open(fileConfig(t, dir)); !errors.Is(err, storage.ErrDamaged) {
			t.Fatalf("starting with %s: %v", damage[1], err)
		}
		mustWrite(t, filepath.Join(path, "meta.json"), intact)
		mustRemove(t, filepath.Join(path, "meta.crc"))
		mustClose(t, mustOpen(t, dir))
	}
}

// A crash interrupts the removal of an old snapshot. Without meta.json, the library never finds it
// again.
func TestPartlyRemovedSnapshot(t *testing.T) {
	dir := t.TempDir()
	store := mustOpen(t, dir)
	old := filepath.Join(dir, "snapshots", "1-3-1")
	err := errors.Join(snapshot(store.Snapshots, 5, "older"), snapshot(store.Snapshots, 9, "newest"), store.Close(),
		os.Mkdir(old, 0o700), os.WriteFile(filepath.Join(old, "state.bin"), []byte("oldest"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	mustClose(t, mustOpen(t, dir))
	left, err := filepath.Glob(filepath.Join(dir, "snapshots", "*"))
	if err != nil || len(left) != 2 || left[0] == old {
		t.Errorf("snapshots %v, %v", left, err)
	}
}

// If the name of the field "ID" is damaged, the library reads an empty ID. To remove that snapshot,
// it would remove the directory of all snapshots.
func TestSnapshotWithoutAnID(t *testing.T) {
	dir := t.TempDir()
	store := mustOpen(t, dir)
	defer mustClose(t, store)
	if err := snapshot(store.Snapshots, 3, "oldest"); err != nil {
		t.Fatal(err)
	}
	paths, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "meta.json"))
	if err != nil || len(paths) != 1 {
		t.Fatalf("snapshots %v, %v", paths, err)
	}
	meta, err := os.ReadFile(paths[0])
	err = errors.Join(err, os.WriteFile(paths[0], bytes.Replace(meta, []byte(`"ID"`), []byte(`"HD"`), 1), 0o600),
		snapshot(store.Snapshots, 5, "older"), snapshot(store.Snapshots, 9, "newest"))
	if err != nil {
		t.Fatal(err)
	}
	list, err := store.Snapshots.List()
	left, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*"))
	if err != nil || len(list) != 2 || len(left) != 2 {
		t.Errorf("%d snapshots in the directories %v, %v; want the newest two", len(list), left, err)
	}
}

// Operators may let the node's user enter the parent directory, but not list it. Root can list every
// directory, so this test shows the problem only for other users.
func TestParentThatCannotBeRead(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "data")
	if err := errors.Join(os.Mkdir(dir, 0o700), os.Chmod(parent, 0o100)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Chmod(parent, 0o700) })
	mustClose(t, mustOpen(t, dir))
}
