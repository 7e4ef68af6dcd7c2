package storage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/testkit/need"
)

func always() bool { return true }

// fillSegment appends batches until one begins a new segment. It also returns the files before that.
func fillSegment(t *testing.T, log *walLog) (all []*raft.Log, before files) {
	t.Helper()
	for id := log.tail().ID; log.tail().ID == id; {
		before = readFiles(t, log.dir)
		all = append(all, storeBatches(t, log, 1)...)
	}
	return all, before
}

// TestAppendsDoNotWaitForTheList blocks the list while a segment begins. It then builds each state
// that a crash can leave at that time.
func TestAppendsDoNotWaitForTheList(t *testing.T) {
	need.Slow(t)
	dir := t.TempDir()
	log := mustOpenWAL(t, dir)
	log.listsLater = always
	blocking, err := log.db.Begin(true)
	must(t, err)
	all, before := fillSegment(t, log)
	all = append(all, storeBatches(t, log, 2)...)
	must(t, errors.Join(compareLog(log, all), blocking.Rollback(), log.Close()))
	after, old, tail := readFiles(t, dir), log.segments[0], log.tail()
	written, oldEntries := after[tail.name()], all[:old.MaxIndex]
	firstBatch := zeroed(written, int(tail.offsets[3]), len(written))
	marked := before.with(walMarkFile, after[walMarkFile])

	for state, tt := range map[string]struct {
		files
		want []*raft.Log
	}{
		"listed":                 {after, all},
		"not listed":             {after.with(walListFile, before[walListFile]), all},
		"not sealed":             {marked.with(tail.name(), written), all},
		"half sealed":            {marked.with(tail.name(), written).with(old.name(), zeroed(after[old.name()], int(old.IndexStart)+frameBytes, old.end)), all},
		"not renamed":            {marked.with(walSpareFile, written), all},
		"not renamed, no mark":   {before.with(walSpareFile, written), all},
		"half a batch":           {before.with(tail.name(), zeroed(firstBatch, 100, 200)), oldEntries},
		"half a batch in spare":  {before.with(walSpareFile, zeroed(firstBatch, 100, 200)), oldEntries},
		"no header in the spare": {before.with(walSpareFile, zeroed(firstBatch, 0, 100)), oldEntries},
	} {
		tt.write(t, dir)
		log := mustOpenWAL(t, dir)
		log.listsLater = always
		var more []*raft.Log
		for id := log.tail().ID; log.tail().ID == id; { // uses the spare file
			more = append(more, storeBatches(t, log, 1)...)
		}
		want := slices.Concat(tt.want, more)
		must(t, log.Close())
		if log.repaired || openDamaged(t, dir, state, readFiles(t, dir), want) {
			t.Errorf("%s: it is taken for corruption", state)
		}
		released := openReleasedWAL(t, dir)
		if err := errors.Join(compareLog(released, want), released.Close()); err != nil {
			t.Errorf("%s, read by raft-wal: %v", state, err)
		}
	}

	for state, f := range map[string]files{
		"the new segment is lost":     marked,
		"its header is lost":          marked.with(walSpareFile, zeroed(written, 0, segmentHeaderBytes)),
		"the end of the old is lost":  marked.with(tail.name(), written).with(old.name(), before[old.name()][:old.offsets[len(old.offsets)-3]]),
		"it overlaps the old segment": before.with(segmentInfo{BaseIndex: tail.BaseIndex - 1, ID: tail.ID}.name(), written),
		"a segment before it is lost": before.with(segmentInfo{BaseIndex: tail.BaseIndex, ID: tail.ID + 1}.name(), written),
	} {
		f.write(t, dir)
		if _, err := openSmallWAL(dir); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", state, err)
		}
	}
}

// TestFailureOfTheListEndsAppends: the failure happens in the background.
func TestFailureOfTheListEndsAppends(t *testing.T) {
	log := mustOpenWAL(t, t.TempDir())
	log.listsLater = always
	storeBatches(t, log, 1)
	must(t, errors.Join(log.db.Close(), log.beginSegment(4, log.segments)))
	if log.DeleteRange(1, 1) == nil || log.StoreLogs(batchOf(4, 1, 1, 0)) == nil || log.Close() == nil {
		t.Error("a call has succeeded")
	}
}

// TestOlderLevelsListASegmentFirst: release 0.10.0 must open whatever a crash leaves below level 5.
// The list is closed, so a new segment fails if it waits for the list.
func TestOlderLevelsListASegmentFirst(t *testing.T) {
	for level, wantWritten := range map[uint8]bool{listsLaterLevel - 1: false, listsLaterLevel: true} {
		store, err := Open(Config{Dir: t.TempDir(), NodeID: "n1", HighestLevel: listsLaterLevel, Timeout: time.Minute, Fatal: func(error) {}})
		must(t, err)
		identity, _, err := store.Identity.Load()
		identity.Level = level
		must(t, errors.Join(err, store.Identity.Save(identity)))
		log := store.backing.Log.(*walLog)
		storeBatches(t, log, 1)
		must(t, log.db.Close())
		err = log.beginSegment(4, log.segments)
		if written := err == nil; written != wantWritten {
			t.Errorf("level %d: the segment may be written before it is listed: %t", level, written)
		}
		if err := store.Close(); (err != nil) != wantWritten {
			t.Errorf("level %d: closing: %v", level, err)
		}
	}
}

// TestSegmentIsListedFirstWithoutASpareFile: the name of a new file is not durable yet.
func TestSegmentIsListedFirstWithoutASpareFile(t *testing.T) {
	log := mustOpenWAL(t, t.TempDir())
	log.listsLater = always
	storeBatches(t, log, 1)
	must(t, errors.Join(log.db.Close(), os.Remove(filepath.Join(log.dir, walSpareFile))))
	if log.beginSegment(4, log.segments) == nil {
		t.Error("the segment has not waited for the list")
	}
	must(t, log.Close())
}
