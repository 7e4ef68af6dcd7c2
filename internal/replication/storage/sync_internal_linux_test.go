package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// TestDirectoryOfASnapshotIsSynced: the names of the files in a snapshot must be durable
// before Raft deletes the log entries. A directory is opened only to sync it, so the test
// watches for that.
func TestDirectoryOfASnapshotIsSynced(t *testing.T) {
	snapshots := openSnapshotFiles(t)
	opened := watchOpened(t, snapshots.path)
	sink := createSnapshot(t, snapshots)
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if !opened(sink.ID() + temporarySuffix) {
		t.Error("the directory was not opened")
	}
}

// TestSnapshotIsSyncedInParts: the log must not wait until a slow disk has written a whole
// snapshot. After Create, the file is opened only to sync it.
func TestSnapshotIsSyncedInParts(t *testing.T) {
	snapshots := openSnapshotFiles(t)
	sink := createSnapshot(t, snapshots)
	opened := watchOpened(t, filepath.Join(snapshots.path, sink.ID()+temporarySuffix))
	part := make([]byte, snapshotSyncBytes)
	for range 3 {
		if _, err := sink.Write(part); err != nil {
			t.Fatal(err)
		}
		if !opened(snapshotContentFile) {
			t.Error("a part was not synced")
		}
	}
	if err := sink.Close(); err != nil {
		t.Error(err)
	}
}

func openSnapshotFiles(t *testing.T) *snapshotFiles {
	t.Helper()
	d := &directory{path: t.TempDir()}
	if err := d.openSnapshots(hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	return d.snapshots
}

func createSnapshot(t *testing.T, snapshots *snapshotFiles) raft.SnapshotSink {
	t.Helper()
	sink, err := snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	return sink
}

// watchOpened returns a function that reports whether a file in dir was opened since the last call.
func watchOpened(t *testing.T, dir string) func(name string) bool {
	t.Helper()
	watch, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(watch) })
	if _, err := syscall.InotifyAddWatch(watch, dir, syscall.IN_OPEN); err != nil {
		t.Fatal(err)
	}
	return func(name string) (found bool) {
		t.Helper()
		events := make([]byte, 1<<16)
		n, err := syscall.Read(watch, events)
		if err != nil && !errors.Is(err, syscall.EAGAIN) {
			t.Fatal(err)
		}
		for events = events[:max(n, 0)]; len(events) > 0; {
			end := syscall.SizeofInotifyEvent + binary.NativeEndian.Uint32(events[12:])
			opened := bytes.TrimRight(events[syscall.SizeofInotifyEvent:end], "\x00")
			found = found || string(opened) == name
			events = events[end:]
		}
		return found
	}
}

// withLimit calls do while a resource of this process is limited.
func withLimit(t *testing.T, resource int, limit uint64, do func()) {
	t.Helper()
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(resource, &usual); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(resource, &syscall.Rlimit{Cur: limit, Max: usual.Max}); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Setrlimit(resource, &usual) }()
	do()
}

// TestFailedSnapshotFreesItsSpace: the library does not close a file that it could not write. The
// deleted file must not keep the disk full.
func TestFailedSnapshotFreesItsSpace(t *testing.T) {
	const room = 4 << 20
	for name, end := range map[string]func(raft.SnapshotSink) error{"Cancel": raft.SnapshotSink.Cancel, "Close": raft.SnapshotSink.Close} {
		snapshots := openSnapshotFiles(t)
		sink := createSnapshot(t, snapshots)
		link := filepath.Join(t.TempDir(), "link")
		if err := os.Link(filepath.Join(snapshots.path, sink.ID()+temporarySuffix, snapshotContentFile), link); err != nil {
			t.Fatal(err)
		}
		withLimit(t, syscall.RLIMIT_FSIZE, room, func() { _, _ = sink.Write(make([]byte, 2*room)) })
		if err := end(sink); err == nil {
			t.Fatalf("%s has not failed: the test shows nothing", name)
		}
		if size, err := bytesUnder(link); size > 0 || err != nil {
			t.Errorf("after %s, the file has %d bytes: %v", name, size, err)
		}
	}
}

// TestAppendingNeedsNoFileDescriptor: connections can use up the file descriptors of the process.
func TestAppendingNeedsNoFileDescriptor(t *testing.T) {
	log := mustOpenWAL(t, t.TempDir())
	var err error
	withLimit(t, syscall.RLIMIT_NOFILE, 0, func() { err = log.StoreLog(&raft.Log{Index: 1}) })
	if err := errors.Join(err, log.Close()); err != nil {
		t.Error(err)
	}
}

// TestNamesOfSegmentsAreSynced: the list must never name a file that a power cut can remove.
func TestNamesOfSegmentsAreSynced(t *testing.T) {
	dir := t.TempDir()
	log := mustOpenWAL(t, dir)
	storeBatches(t, log, 1)
	opened := watchOpened(t, filepath.Dir(dir))
	must(t, errors.Join(log.DeleteRange(3, 3), log.Close()))
	if !opened(filepath.Base(dir)) {
		t.Error("the directory was not synced for a new segment")
	}
}

// TestLeftoversOfAKilledProcessAreSynced: a node must not build on a list of segments or on a
// snapshot that a power cut can still undo. takeLock opens these files only to sync them.
func TestLeftoversOfAKilledProcessAreSynced(t *testing.T) {
	config := Config{Dir: t.TempDir(), NodeID: "n1", LogStore: LogStoreWAL, Fatal: func(err error) { t.Error(err) }}
	config.Timeout = time.Minute
	if err := Create(config, func(*Store) error { return nil }); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{walListPath(walLogDir), snapshotsDir} {
		opened := watchOpened(t, filepath.Join(config.Dir, filepath.Dir(name)))
		d := newDirectory(config)
		if err := errors.Join(d.takeLock(), d.close()); err != nil {
			t.Fatal(err)
		}
		if !opened(filepath.Base(name)) {
			t.Errorf("%s was not synced", name)
		}
	}
}

// TestParentThatCannotBeSynced: the data directory may be mounted on a read-only image, such as
// squashfs. Like /proc, these file systems have no fsync.
func TestParentThatCannotBeSynced(t *testing.T) {
	if err := makeDir("/proc/self"); err != nil {
		t.Error(err)
	}
}

// TestNameOfANewDirectoryIsSynced: the path of a data directory may end with a slash.
func TestNameOfANewDirectoryIsSynced(t *testing.T) {
	parent := t.TempDir()
	opened := watchOpened(t, filepath.Dir(parent))
	if err := makeDir(parent + "/data/"); err != nil {
		t.Fatal(err)
	}
	if !opened(filepath.Base(parent)) {
		t.Error("the parent was not synced")
	}
}

// TestBatchAfterTheMarkIsWrittenAgain: after a failed sync, Linux keeps a batch in its cache, but
// never writes it. A limit on the size of files shows whether the next start does.
func TestBatchAfterTheMarkIsWrittenAgain(t *testing.T) {
	dir := t.TempDir()
	open := func() (*walLog, error) { return openWAL(dir, walSegmentBytes, coveredUpTo(0), hclog.NewNullLogger()) }
	log, err := open()
	must(t, err)
	want := batchOf(1, 1, 1, walSegmentBytes/2) // the limit must not affect other files
	must(t, log.StoreLogs(want))
	synced, markPath := log.tail().end, filepath.Join(dir, walMarkFile)
	mark, err := os.ReadFile(markPath)
	must(t, err)
	want = append(want, storeBatches(t, log, 1)...)
	must(t, log.Close())
	writes := func() bool {
		withLimit(t, syscall.RLIMIT_FSIZE, uint64(synced), func() { log, err = open() })
		if errors.Is(err, syscall.EFBIG) {
			return true
		}
		must(t, err)
		must(t, log.Close())
		return false
	}
	if writes() {
		t.Error("a batch before the mark was written again")
	}
	must(t, os.WriteFile(markPath, mark, 0o600))
	if !writes() {
		t.Error("the batch after the mark was not written again")
	}
	log, err = open()
	must(t, err)
	must(t, errors.Join(compareLog(log, want), log.Close()))
}
