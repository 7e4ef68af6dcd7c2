package storage_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"tally/internal/replication/storage"
	"tally/internal/testkit/need"
)

// TestSpaceIsReservedForAFullDisk: leaders and members still change while the disk is full, and a
// node that cannot write ends itself.
func TestSpaceIsReservedForAFullDisk(t *testing.T) {
	need.Slow(t)
	const reserved = 1 << 20
	dir := t.TempDir()
	store := mustOpenWith(t, dir, storage.LogStoreBolt)
	defer mustClose(t, store)
	for _, name := range []string{"log.bolt", "stable.bolt"} {
		if size := diskBytes(t, filepath.Join(dir, name)); size < reserved {
			t.Errorf("%s has %d bytes on the disk, want at least %d", name, size, reserved)
		}
	}
	written := 0
	for index := uint64(1); written < 40<<20; index++ {
		batch := entries(index, index)
		batch[0].Data = make([]byte, 1<<20)
		mustStore(t, store.Log, batch)
		written += len(batch[0].Data)
		if size := diskBytes(t, filepath.Join(dir, "log.bolt")); size < written+reserved {
			t.Fatalf("log.bolt has %d bytes on the disk after %d were written", size, written)
		}
	}
}

// TestWALOnAFullDisk lets another program take all free space, again after each step. The node must
// still be able to follow new leaders, and to start.
func TestWALOnAFullDisk(t *testing.T) {
	need.Slow(t)
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=32m"); err != nil {
		need.Missing(t, "a small disk cannot be mounted: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(disk, syscall.MNT_DETACH) })
	other, err := os.Create(filepath.Join(disk, "other"))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	fill := func() {
		if _, err := other.Write(make([]byte, 32<<20)); !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
	}
	config := fileConfig(t, filepath.Join(disk, "data"))
	store := mustOpenWith(t, config.Dir, storage.LogStoreWAL)
	store1MiB := func(index uint64) {
		mustStore(t, store.Log, []*raft.Log{{Index: index, Term: 1, Data: make([]byte, 1<<20)}})
	}
	for index := uint64(1); index <= 10; index++ {
		if index > 6 {
			fill()
		}
		store1MiB(index)
	}
	for next := uint64(11); next <= 20; next++ { // entries of deposed leaders
		fill()
		mustStore(t, store.Log, entries(next, next+1))
		mustDelete(t, store.Log, next+1, next+1)
	}
	fill()
	mustClose(t, store)

	config.LogStore = storage.LogStoreBolt
	if _, err := storage.Open(config); !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "start with the log store wal") {
		t.Errorf("a conversion: %v", err)
	}
	fill()
	store = mustOpen(t, config.Dir)
	defer mustClose(t, store)
	if got := bounds(t, store.Log); got != [2]uint64{1, 20} {
		t.Errorf("the log goes from %d to %d", got[0], got[1])
	}
	mustDelete(t, store.Log, 1, 20) // a snapshot replaces the log
	fill()
	store1MiB(1000)
}

// diskBytes returns how much space a file has on the disk. Sparse files have less than their size.
func diskBytes(t *testing.T, path string) int {
	t.Helper()
	var stat syscall.Stat_t
	if err := syscall.Stat(path, &stat); err != nil {
		t.Fatal(err)
	}
	return int(stat.Blocks) * 512
}
