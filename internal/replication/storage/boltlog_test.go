package storage_test

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"tally/internal/replication/storage"
)

// read returns the entries of a log that have the indexes of entries.
func read(t *testing.T, log raft.LogStore, entries []*raft.Log) []raft.Log {
	t.Helper()
	found := make([]raft.Log, len(entries))
	for i, entry := range entries {
		if err := log.GetLog(entry.Index, &found[i]); err != nil {
			t.Fatalf("index %d: %v", entry.Index, err)
		}
	}
	return found
}

// TestBoltLogGrows stores batches of many sizes, and reads all entries from the file.
func TestBoltLogGrows(t *testing.T) {
	dir := t.TempDir()
	store := mustOpenWith(t, dir, storage.LogStoreBolt)
	var all []*raft.Log
	for size := uint64(1); size <= 300; size += 23 {
		batch := entries(uint64(len(all))+1, uint64(len(all))+size)
		for _, entry := range batch {
			entry.Data = bytes.Repeat(entry.Data, int(entry.Index%97)+1)
		}
		mustStore(t, store.Log, batch)
		all = append(all, batch...)
	}
	// A large batch, whose buffer is not reused, and one after it.
	big := entries(uint64(len(all))+1, uint64(len(all))+2)
	big[0].Data = bytes.Repeat([]byte("a"), 3<<20)
	mustStore(t, store.Log, big)
	mustStore(t, store.Log, entries(big[1].Index+1, big[1].Index+1))
	all = append(append(all, big...), entries(big[1].Index+1, big[1].Index+1)...)
	// The end of the log is replaced, as after a change of the leader.
	if err := store.Log.DeleteRange(500, all[len(all)-1].Index); err != nil {
		t.Fatal(err)
	}
	again := entries(500, 900)
	mustStore(t, store.Log, again)
	all = append(all[:499], again...)
	mustClose(t, store) // what is read from here on is read from the file
	store = mustOpen(t, dir)
	defer mustClose(t, store)
	for i, got := range read(t, store.Log, all) {
		if got.Index != all[i].Index || !bytes.Equal(got.Data, all[i].Data) {
			t.Fatalf("index %d has %d bytes, want %d", all[i].Index, len(got.Data), len(all[i].Data))
		}
	}
	if got, want := bounds(t, store.Log), [2]uint64{1, 900}; got != want {
		t.Errorf("the log goes from %d to %d, want %d to %d", got[0], got[1], want[0], want[1])
	}
}

// TestDamagedEntry: an entry that cannot be read, or has changed, stops the node.
func TestDamagedEntry(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"size": func(value []byte) []byte { return value[:len(value)-1] },
		"term": func(value []byte) []byte { value[15] ^= 2; return value },
	} {
		t.Run(name, func(t *testing.T) { testDamagedEntry(t, damage) })
	}
}

func testDamagedEntry(t *testing.T, damage func([]byte) []byte) {
	dir := t.TempDir()
	store := mustOpenWith(t, dir, storage.LogStoreBolt)
	mustStore(t, store.Log, entries(1, 3))
	mustClose(t, store)
	db, err := bbolt.Open(filepath.Join(dir, "log.bolt"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket([]byte("logs"))
		key := []byte{0, 0, 0, 0, 0, 0, 0, 2}
		return bucket.Put(key, damage(bytes.Clone(bucket.Get(key))))
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	f := &fatals{}
	config := fileConfig(t, dir)
	config.Fatal = f.fatal
	store, err = storage.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, store)
	var entry raft.Log
	if err := store.Log.GetLog(1, &entry); err != nil {
		t.Fatal(err)
	}
	if err := store.Log.GetLog(2, &entry); !errors.Is(err, storage.ErrDamaged) || !errors.Is(f.first(), storage.ErrDamaged) {
		t.Errorf("got %v and fatal %v, want both damaged", err, f.first())
	}
}
