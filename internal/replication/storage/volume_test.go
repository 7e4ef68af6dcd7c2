package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestEmptyVolumeInsideANewDirectoryIsNotCorruption(t *testing.T) {
	for inner, isData := range map[string]bool{"log.wal": false, "log.wal/lost+found": false, "snapshots": false, "snapshots/2-10-1": true} {
		dir := filepath.Join(t.TempDir(), "data")
		if err := os.MkdirAll(filepath.Join(dir, inner), 0o700); err != nil {
			t.Fatal(err)
		}
		_, err := Open(Config{Dir: dir, NodeID: "n1", Timeout: time.Minute, Fatal: func(err error) { t.Error(err) }})
		if err == nil || errors.Is(err, ErrDamaged) != isData || strings.Contains(err.Error(), "mount that volume at the data directory") == isData {
			t.Errorf("%s: got %v", inner, err)
		}
	}
}
