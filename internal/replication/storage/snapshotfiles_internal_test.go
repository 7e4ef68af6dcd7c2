package storage

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// TestSnapshotThatCannotBeginLeavesTheOtherAlone: Raft may take a snapshot while it installs
// another. If one of them does not fit on the disk, the other must not be deleted.
func TestSnapshotThatCannotBeginLeavesTheOtherAlone(t *testing.T) {
	d := &directory{path: t.TempDir()}
	if err := d.openSnapshots(hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	own, err := d.snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(own, "the state"); err != nil {
		t.Fatal(err)
	}
	abandoned := filepath.Join(d.path, snapshotsDir, "1-8-1"+temporarySuffix)
	if err := makeDir(abandoned); err != nil {
		t.Fatal(err)
	}
	if _, err := d.snapshots.Create(0, 8, 1, raft.Configuration{}, 1, nil); err == nil {
		t.Fatal("a snapshot of an unknown version was begun")
	}
	if there, err := exists(abandoned); there || err != nil {
		t.Errorf("what the one that failed has left is there: %v, %v", there, err)
	}
	if err := own.Close(); err != nil {
		t.Errorf("the other one: %v", err)
	}
	if list, err := d.snapshots.List(); err != nil || len(list) != 1 || list[0].Index != 7 {
		t.Errorf("snapshots %v, %v", list, err)
	}
}

// TestSnapshotOlderThanAllRetained: if Raft installs two snapshots while it takes an older one, the
// older one is deleted as soon as it is complete. That must not look like a failure of the disk.
func TestSnapshotOlderThanAllRetained(t *testing.T) {
	d := &directory{path: t.TempDir()}
	if err := d.openSnapshots(hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	var sinks []raft.SnapshotSink
	for _, index := range []uint64{7, 8, 9} {
		sink, err := d.snapshots.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		sinks = append(sinks, sink)
	}
	for _, at := range []int{1, 2, 0, 0} { // Raft closes a snapshot again after Persist
		if err := sinks[at].Close(); err != nil {
			t.Errorf("snapshot %s: %v", sinks[at].ID(), err)
		}
	}
	if list, err := d.snapshots.List(); err != nil || len(list) != snapshotsRetained || list[0].Index != 9 || list[1].Index != 8 {
		t.Errorf("snapshots %v, %v", list, err)
	}
}

func TestSnapshotsLogNoWarning(t *testing.T) {
	var lines strings.Builder
	d := &directory{path: t.TempDir()}
	must(t, d.openSnapshots(hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: &lines})))
	sink, err := d.snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	_, err = d.snapshots.List()
	must(t, err)
	must(t, sink.Close())
	if lines.Len() > 0 {
		t.Errorf("a list during a snapshot has logged %s", &lines)
	}
}
