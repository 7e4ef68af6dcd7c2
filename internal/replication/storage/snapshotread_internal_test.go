package storage

import (
	"bytes"
	"io"
	"testing"

	"github.com/hashicorp/raft"
)

// A node that starts reads its snapshot at full speed. Once it writes its log, it reads in steps.
func TestSnapshotIsPacedOnlyBesideTheLog(t *testing.T) {
	store, err := Open(Config{Dir: t.TempDir(), NodeID: "n1", Fatal: func(err error) { t.Error(err) }})
	must(t, err)
	defer func() { must(t, store.Close()) }()
	want := bytes.Repeat([]byte("0123456"), snapshotReadBytes/2)
	sink, err := store.Snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	_, err = sink.Write(want)
	must(t, err)
	must(t, sink.Close())

	check := func(wantPaced bool) {
		t.Helper()
		store.TakeSyncTime()
		meta, content, err := store.Snapshots.Open(sink.ID())
		must(t, err)
		defer content.Close()
		got, err := io.ReadAll(content)
		if err != nil || !bytes.Equal(got, want) || meta.Size != int64(len(want)) {
			t.Errorf("read %d of %d bytes, with the size %d: %v", len(got), len(want), meta.Size, err)
		}
		if paced := store.backing.directory.snapshots.logInUse(); paced != wantPaced {
			t.Errorf("paced: %t, want %t", paced, wantPaced)
		}
		if _, besideSnapshot := store.TakeSyncTime(); !besideSnapshot {
			t.Error("slow syncs during the read would count against the disk")
		}
	}
	check(false)
	must(t, store.Log.StoreLog(&raft.Log{Index: 8, Term: 1, Type: raft.LogNoop}))
	check(true)
}
