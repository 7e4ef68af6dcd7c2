package storage

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

func mustOpenOldWAL(t *testing.T, dir string) OldLog {
	t.Helper()
	log, err := OpenOldWAL(dir)
	must(t, err)
	t.Cleanup(func() { must(t, log.Close()) })
	return log
}

// The library has written several segments, and has deleted entries at both ends.
func TestOldWAL(t *testing.T) {
	dir := t.TempDir()
	library := openReleasedWAL(t, dir)
	want := storeBatches(t, library, 24)[4:58]
	must(t, errors.Join(library.DeleteRange(1, 4), library.DeleteRange(59, 72)))
	replaced := batchOf(59, 2, 2, 10)
	must(t, errors.Join(library.StoreLogs(replaced), library.Close()))

	log := mustOpenOldWAL(t, dir)
	if count := len(log.(oldWAL).segments); count < 3 {
		t.Errorf("the log has only %d segments", count)
	}
	if err := log.DeleteRange(1, 10); !errors.Is(err, errReadOnly) {
		t.Errorf("DeleteRange returns %v", err)
	}
	must(t, compareLog(log, append(want, replaced...)))
}

// writeCorruptOldWAL writes three batches of one entry, and changes a byte of each of the texts.
func writeCorruptOldWAL(t *testing.T, texts ...string) (dir string, entries []*raft.Log) {
	t.Helper()
	dir, entries = t.TempDir(), batchOf(1, 1, 3, 0)
	library := openReleasedWAL(t, dir)
	for _, entry := range entries {
		entry.Extensions = nil
		must(t, library.StoreLog(entry))
	}
	must(t, library.Close())
	paths, err := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix))
	must(t, err)
	data, err := os.ReadFile(paths[0])
	must(t, err)
	for _, text := range texts {
		data[bytes.Index(data, []byte(text))]++
	}
	must(t, os.WriteFile(paths[0], data, 0o600))
	return dir, entries
}

func TestOldWALWithCorruption(t *testing.T) {
	t.Run("an unfinished write is ignored", func(t *testing.T) {
		dir, entries := writeCorruptOldWAL(t, "entry 3")
		must(t, compareLog(mustOpenOldWAL(t, dir), entries[:2]))
	})
	t.Run("two batches cannot be unfinished", func(t *testing.T) {
		dir, _ := writeCorruptOldWAL(t, "entry 2", "entry 3")
		if _, err := OpenOldWAL(dir); !errors.Is(err, ErrDamaged) {
			t.Errorf("OpenOldWAL returns %v", err)
		}
	})
	t.Run("later entries can be read", func(t *testing.T) {
		dir, _ := writeCorruptOldWAL(t, "entry 2")
		log := mustOpenOldWAL(t, dir)
		if err := log.GetLog(2, new(raft.Log)); !errors.Is(err, ErrDamaged) {
			t.Errorf("GetLog returns %v", err)
		}
		must(t, log.GetLog(3, new(raft.Log)))
	})
}
