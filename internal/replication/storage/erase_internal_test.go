package storage

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/testkit/need"
)

// A crash can come before the list names the new segment, and the segment can stay empty. The library
// stands for the earlier releases, which read the same format.
func TestEndedSegmentGoesWithItsEntries(t *testing.T) {
	for _, listsLater := range []bool{false, true} {
		dir, crashed := t.TempDir(), t.TempDir()
		log := mustOpenWAL(t, dir)
		log.listsLater = func() bool { return listsLater }
		want, old := storeBatches(t, log, 2), log.tail().name()
		must(t, log.endSegment(0))
		if log.tail().name() != old {
			t.Error("a segment without old entries was ended")
		}
		must(t, os.CopyFS(crashed, os.DirFS(dir)))
		must(t, errors.Join(log.endSegment(1), log.endSegment(100), log.Close()))

		for _, name := range []string{old, log.tail().name()} {
			content, err := os.ReadFile(filepath.Join(dir, name))
			must(t, errors.Join(err, os.WriteFile(filepath.Join(crashed, name), content, 0o600)))
		}
		unlisted := mustOpenWAL(t, crashed)
		must(t, errors.Join(compareLog(unlisted, want), unlisted.Close()))
		released := openReleasedWAL(t, dir)
		must(t, errors.Join(compareLog(released, want), released.Close()))

		log = mustOpenWAL(t, dir)
		want = storeBatches(t, log, 1)
		must(t, errors.Join(log.DeleteRange(1, want[0].Index-1), compareLog(log, want), log.Close()))
		if found, err := exists(filepath.Join(dir, old)); found || err != nil {
			t.Errorf("the old segment is still there: %v", err)
		}
	}
}

func TestAFullDiskKeepsTheReservedSegment(t *testing.T) {
	store, err := Open(Config{Dir: t.TempDir(), NodeID: "n1", Fatal: func(err error) { t.Error(err) }})
	must(t, err)
	log, free := store.backing.Log.(*walLog), uint64(walSegmentBytes-1)
	store.backing.FreeBytes = func() (uint64, error) { return free, nil }
	must(t, store.Log.StoreLogs(batchOf(1, 1, 3, 10)))
	if err := store.EndSegment(3); err == nil || log.tail().BaseIndex != 1 {
		t.Errorf("on a full disk, the last segment begins at %d: %v", log.tail().BaseIndex, err)
	}
	free++
	if err := store.EndSegment(3); err != nil || log.tail().BaseIndex != 4 {
		t.Errorf("with room, the last segment begins at %d: %v", log.tail().BaseIndex, err)
	}
	must(t, store.Close())
}

func TestOldCopiesOfUnfinishedWritesAreRemoved(t *testing.T) {
	log, now := mustOpenWAL(t, t.TempDir()), time.Now()
	want := storeBatches(t, log, 1)
	ages := map[string]time.Duration{"a" + unfinishedSuffix: 25 * time.Hour, "b" + unfinishedSuffix: 23 * time.Hour, "notes": 25 * time.Hour}
	for name, age := range ages {
		path := filepath.Join(log.dir, name)
		must(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, now, now.Add(-age))))
	}
	must(t, errors.Join(log.removeUnfinished(now.Add(-24*time.Hour)), compareLog(log, want), log.Close()))
	for name := range ages {
		if found, _ := exists(filepath.Join(log.dir, name)); found == (name == "a"+unfinishedSuffix) {
			t.Errorf("%s exists: %v", name, found)
		}
	}
}

// The entries span several pages and steps, and the log is read and changed meanwhile.
func TestZeroingFreePagesKeepsTheLog(t *testing.T) {
	need.Slow(t)
	path := filepath.Join(t.TempDir(), boltLogFile)
	opened, err := openBoltLog(path)
	must(t, err)
	log, want := opened.(*boltLog), batchOf(1, 1, 300, 10_000)
	must(t, errors.Join(log.StoreLogs(want), log.DeleteRange(1, 199)))
	want = want[199:]

	done := make(chan struct{})
	var others sync.WaitGroup
	repeat := func(step func() error) {
		for {
			select {
			case <-done:
				return
			default:
			}
			if err := step(); err != nil {
				t.Error(err)
				return
			}
		}
	}
	others.Go(func() { repeat(func() error { return log.zeroFreePages(t.Context()) }) })
	others.Go(func() { repeat(func() error { return readVerified(log, 300, new(raft.Log), nil) }) })
	for range 20 {
		want = append(want, storeBatches(t, log, 1)...)
		must(t, log.DeleteRange(1, want[0].Index))
		want = want[1:]
	}
	close(done)
	others.Wait()
	must(t, errors.Join(log.zeroFreePages(t.Context()), log.Close()))

	content, err := os.ReadFile(path)
	must(t, err)
	if found := bytes.Count(content, []byte("entry ")); found != len(want) {
		t.Errorf("the file has the bytes of %d entries, and the log has %d", found, len(want))
	}
	opened, err = openBoltLog(path)
	must(t, err)
	must(t, errors.Join(compareLog(opened, want), opened.Close()))
}
