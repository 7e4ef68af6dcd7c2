package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

func TestReadAhead(t *testing.T) {
	dir := t.TempDir()
	log := mustOpenWAL(t, dir)
	defer func() { must(t, log.Close()) }()
	must(t, log.StoreLogs(batchOf(1, 1, 2, 0)))
	var entry raft.Log
	must(t, errors.Join(log.GetLog(1, &entry), log.GetLog(2, &entry)))

	// The zeros after the second entry must not have been kept.
	must(t, log.StoreLogs(batchOf(3, 1, 2, 0)))
	must(t, log.GetLog(3, &entry))

	must(t, os.Truncate(filepath.Join(dir, log.tail().name()), 0))
	if err := log.GetLog(4, &entry); err != nil || string(entry.Data) != "entry 4." {
		t.Errorf("entry 4 was not read ahead: %q, %v", entry.Data, err)
	}
	if err := log.GetLog(4, &entry); !errors.Is(err, ErrDamaged) {
		t.Errorf("a second read does not check the disk: %v", err)
	}
}
