package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/storage"
	"tally/server"
)

// answers are the replies of the old node to the changes in testdata, by their log entries.
func answers() map[uint64]string {
	return map[uint64]string{
		5:  "room[{likes 5} {views -7}] hall[{likes 1} {views 2}] attic[{a 1} {ü 2}] cellar[{x 1}] roof[{max 9223372036854775807}]",
		6:  "room[{likes 6}]",
		7:  "attic-2",
		8:  "room[{views 293}] cellar-1 hall-[views] nowhere-0 room[{likes 4}]",
		9:  "out_of_range",
		10: "twin[{likes 3} {views 4}]",
		11: "room[{likes 5}]",
		12: "twin-2",
	}
}

// describe returns the answer to a retry in the form of answers, and its revision.
func describe(a *fsm.Applied) (string, uint64) {
	if a.Err != nil {
		return string(a.Err.Code), a.Err.Revision
	}
	var parts []string
	for _, o := range a.Result.Outcomes {
		switch {
		case o.Counters != nil:
			parts = append(parts, fmt.Sprint(o.Group, o.Counters))
		case o.Deleted != nil:
			parts = append(parts, fmt.Sprint(o.Group, "-", o.Deleted))
		default:
			parts = append(parts, fmt.Sprint(o.Group, "-", o.DeletedCount))
		}
	}
	return strings.Join(parts, " "), a.Result.Revision
}

// load opens a converted directory as a node does, and returns its state.
func load(t *testing.T, dir, nodeID string, logStore storage.LogStore) *fsm.Machine {
	t.Helper()
	store, err := storage.Open(storage.Config{
		Dir: dir, NodeID: nodeID, LogStore: logStore, HighestLevel: uint8(fsm.HighestLevel),
		Timeout: time.Minute, Fatal: func(err error) { t.Error(err) },
	})
	must(t, err)
	defer func() { must(t, store.Close()) }()
	list, err := store.Snapshots.List()
	if len(list) != 1 {
		t.Fatalf("snapshots %v: %v", list, err)
	}
	_, content, err := store.Snapshots.Open(list[0].ID)
	must(t, err)
	machine := fsm.NewMachine(fsm.Config{})
	must(t, errors.Join(machine.Restore(content), content.Close()))
	return machine
}

// files returns the content of each file under dir, except for the lock.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || name == "LOCK" {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		found[name] = string(data)
		return err
	}))
	return found
}

// wantGoldenState checks the counters, and repeats each change.
func wantGoldenState(t *testing.T, machine *fsm.Machine) {
	t.Helper()
	for group, want := range map[string]string{
		"room": "11 [{likes 5} {views 293}]", "hall": "8 [{likes 1}]", "roof": "5 [{max 9223372036854775807}]",
		"attic": "0 []", "cellar": "0 []", "twin": "0 []",
	} {
		if r := machine.Read(group, nil); fmt.Sprint(r.ModRevision, r.Counters) != want {
			t.Errorf("%s: %+v, want %s", group, r, want)
		}
	}
	log := goldenLog(t)
	for index, want := range answers() {
		var entry raft.Log
		must(t, log.GetLog(index, &entry))
		apply := func() (string, uint64) {
			entry.Index = machine.AppliedIndex() + 1
			return describe(machine.Apply(&entry).(*fsm.Applied))
		}
		if got, revision := apply(); got != want || revision != index {
			t.Errorf("the retry of entry %d gets %s of revision %d, want %s", index, got, revision, want)
		}
		other, err := fsm.DecodeCommand(entry.Data)
		must(t, err)
		other.Mutation.Operations[0].Group = "other"
		entry.Data = other.Append(nil)
		if got, _ := apply(); got != string(counter.IdempotencyKeyReused) {
			t.Errorf("another request with the key of entry %d gets %s", index, got)
		}
	}
}

func TestConvertsEverything(t *testing.T) {
	for _, logStore := range storage.LogStores() {
		for name, l := range map[string]layout{
			"only a log":            {first: 1},
			"snapshot and log":      {snapshot: true, first: 1},
			"compacted log":         {snapshot: true, first: 11},
			"half of the log stays": {snapshot: true, first: 8},
		} {
			t.Run(fmt.Sprint(logStore, " ", name), func(t *testing.T) {
				t.Parallel()
				l.wal = logStore == storage.LogStoreWAL
				dir := l.write(t)
				before := files(t, dir)
				for _, dryRun := range []bool{true, false} {
					if !maps.Equal(files(t, dir), before) {
						t.Error("the dry run has changed files")
					}
					r, err := Run(t.Context(), dir, Options{DryRun: dryRun})
					must(t, err)
					if s, c := r.Survivor, r.Contents; r.NodeID != "n1" || s.LastTerm != 2 || s.LastIndex != goldenEntries ||
						c.Counters != 4 || c.Keys != len(answers()) || (c.ClusterID == s.ClusterID) != dryRun {
						t.Errorf("dry run %v: %+v", dryRun, r)
					}
				}
				if _, err := Run(t.Context(), dir, Options{}); !errors.Is(err, ErrNotNeeded) {
					t.Errorf("the second migration: %v", err)
				}
				if !maps.Equal(files(t, filepath.Join(dir, OldFilesDir)), before) {
					t.Error("the old files are not as they were")
				}
				wantGoldenState(t, load(t, dir, "n1", logStore))
			})
		}
	}
}

// change replaces the first occurrence of a text in the file that matches a pattern.
func change(pattern, from, to string) func(*testing.T, string) {
	return edit(pattern, func(data []byte) []byte { return bytes.Replace(data, []byte(from), []byte(to), 1) })
}

func truncate(pattern string, length int) func(*testing.T, string) {
	return edit(pattern, func(data []byte) []byte { return data[:length] })
}

func edit(pattern string, f func([]byte) []byte) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		path := match(t, dir, pattern)
		data, err := os.ReadFile(path)
		must(t, err)
		must(t, os.WriteFile(path, f(data), 0o600))
	}
}

func remove(pattern string) func(*testing.T, string) {
	return func(t *testing.T, dir string) { must(t, os.RemoveAll(match(t, dir, pattern))) }
}

func match(t testing.TB, dir, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if len(paths) != 1 {
		t.Fatalf("%s matches %v: %v", pattern, paths, err)
	}
	return paths[0]
}

func TestRefusesDamage(t *testing.T) {
	whole, compacted, segments := layout{first: 1}, layout{snapshot: true, first: 11}, layout{wal: true, first: 1}
	for name, c := range map[string]struct {
		layout
		damage func(*testing.T, string)
		want   string
	}{
		"command":           {whole, change("log.bolt", "attic", "attIc"), "CRC-32C"},
		"configuration":     {whole, change("log.bolt", "127.0.0.1", "127.0.0.2"), "CRC-32C"},
		"index":             {whole, change("log.bolt", "Index\x07", "Index\x08"), "has the index 8"},
		"type":              {whole, change("log.bolt", "Index\x07\xa4Term\x02\xa4Type\x00", "Index\x07\xa4Term\x02\xa4Type\x01"), "has data"},
		"truncated log":     {whole, truncate("log.bolt", 4*os.Getpagesize()), "corrupt"},
		"empty log":         {whole, truncate("log.bolt", 0), "log.bolt: the file is empty"},
		"no log":            {whole, remove("log.bolt"), "log.bolt"},
		"no votes":          {whole, remove("stable.bolt"), "stable.bolt"},
		"other node":        {whole, change("node.json", "dd57", "0000"), "does not belong"},
		"snapshot":          {compacted, change(goldenSnapshot+"/state.bin", "likes", "lakes"), "SHA-256"},
		"meta.json":         {compacted, change(goldenSnapshot+"/meta.json", `"Index":10`, `"Index":11`), "meta.json"},
		"no snapshot":       {compacted, remove(goldenSnapshot), "begins at entry 11"},
		"segment":           {segments, change("log.wal/*.wal", "attic", "attIc"), "CRC-32C"},
		"frame":             {segments, change("log.wal/*.wal", "\x03\x00\x00\x00", "\x77\x00\x00\x00"), "corrupt after byte"},
		"truncated segment": {segments, truncate("log.wal/*.wal", 512), "truncated"},
		"no segment":        {segments, remove("log.wal/*.wal"), "is missing"},
		"no segment list":   {segments, remove("log.wal/wal-meta.db"), "wal-meta.db"},
		"no entries":        {layout{first: goldenEntries + 1}, func(*testing.T, string) {}, "no data of a cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := c.write(t)
			c.damage(t, dir)
			before := files(t, dir)
			if _, err := Run(t.Context(), dir, Options{}); !errors.Is(err, ErrUnreadable) || !strings.Contains(strings.ReplaceAll(err.Error(), dir, ""), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if !maps.Equal(files(t, dir), before) {
				t.Error("files were changed")
			}
		})
	}
}

func TestLogReplacesDamagedSnapshot(t *testing.T) {
	dir := layout{snapshot: true, first: 1}.write(t)
	truncate(goldenSnapshot+"/state.bin", 100)(t, dir)
	must(t, os.Mkdir(filepath.Join(dir, "snapshots", "2-99-1.tmp"), 0o700))
	_, err := Run(t.Context(), dir, Options{})
	must(t, err)
	wantGoldenState(t, load(t, dir, "n1", ""))
}

func TestRefusals(t *testing.T) {
	refused := func(t *testing.T, ctx context.Context, dir, want string) {
		t.Helper()
		before := files(t, dir)
		if _, err := Run(ctx, dir, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if !maps.Equal(files(t, dir), before) {
			t.Error("files were changed")
		}
	}
	t.Run("empty", func(t *testing.T) { refused(t, t.Context(), t.TempDir(), "there is no data of a node") })
	t.Run("interrupted", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		refused(t, ctx, layout{first: 1}.write(t), "canceled")
	})
	t.Run("old files in the way", func(t *testing.T) {
		dir := layout{first: 1}.write(t)
		must(t, os.Mkdir(filepath.Join(dir, OldFilesDir), 0o700))
		refused(t, t.Context(), dir, "move it away")
	})
	t.Run("running node", func(t *testing.T) {
		t.Parallel() // it waits a second for the lock
		dir := layout{first: 1}.write(t)
		lock, err := os.Create(filepath.Join(dir, "LOCK"))
		must(t, err)
		defer lock.Close()
		must(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
		refused(t, t.Context(), dir, "in use")
	})
	t.Run("ID that is no DNS name", func(t *testing.T) {
		dir := withMembers(t, raft.Server{ID: "n1-"})
		change("node.json", `"n1"`, `"n1-"`)(t, dir)
		refused(t, t.Context(), dir, "--node-id")
		_, err := Run(t.Context(), dir, Options{NodeID: "n9"})
		must(t, err)
		wantGoldenState(t, load(t, dir, "n9", ""))
	})
	t.Run("running member", func(t *testing.T) {
		other, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		defer other.Close()
		dir := withMembers(t, raft.Server{ID: "n2", Address: raft.ServerAddress(other.Addr().String())})
		refused(t, t.Context(), dir, server.ErrMembersRun.Error())
		_, err = Run(t.Context(), dir, Options{Force: true})
		must(t, err)
	})
}

// withMembers returns an old directory whose last entry is a configuration.
func withMembers(t *testing.T, servers ...raft.Server) string {
	t.Helper()
	dir := layout{first: 1}.write(t)
	log, err := raftboltdb.NewBoltStore(filepath.Join(dir, "log.bolt"))
	must(t, err)
	data := raft.EncodeConfiguration(raft.Configuration{Servers: servers})
	must(t, errors.Join(log.StoreLog(&raft.Log{Index: goldenEntries + 1, Term: 2, Type: raft.LogConfiguration, Data: data}), log.Close()))
	return dir
}

// TestLargeResults converts more requests than fit one section of a current snapshot.
func TestLargeResults(t *testing.T) {
	state, err := decodeSnapshot(goldenState(t), oldFormat)
	must(t, err)
	for i := range state.requests {
		state.requests[i] = append(state.requests[i][:resultAt:resultAt], make([]byte, 200_000)...)
	}
	again, err := decodeSnapshot(state.encode(1), 1)
	if err != nil || !reflect.DeepEqual(again, state) {
		t.Errorf("the snapshot has changed: %v", err)
	}
	must(t, restore(state))
}
