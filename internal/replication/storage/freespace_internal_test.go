package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestDiskHasNoSpaceOnlyIfItLacksInodes(t *testing.T) {
	for name, test := range map[string]struct {
		inodes, freeInodes uint64
		creation           error // of a new file
		want               uint64
		wantErr            error
	}{
		"enough inodes":    {inodes: 1000, freeInodes: inodesMin, want: 40960},
		"too few inodes":   {inodes: 1000, freeInodes: inodesMin - 1},
		"the last inode":   {inodes: 1000, freeInodes: 1},
		"no limit":         {want: 40960},
		"inodes on demand": {inodes: 1000, want: 40960},
		"no inodes":        {inodes: 1000, creation: syscall.ENOSPC},
		"over the quota":   {inodes: 1000, creation: syscall.EDQUOT},
		"no descriptors":   {inodes: 1000, creation: syscall.EMFILE, wantErr: syscall.EMFILE},
	} {
		stat := syscall.Statfs_t{Bavail: 10, Bsize: 4096, Files: test.inodes, Ffree: test.freeInodes}
		got, err := usableBytes(&stat, func() error {
			if test.inodes == 0 || test.freeInodes > 0 {
				t.Errorf("%s: a file is created needlessly", name)
			}
			return test.creation
		})
		if got != test.want || !errors.Is(err, test.wantErr) {
			t.Errorf("%s: got %d and %v, want %d and %v", name, got, err, test.want, test.wantErr)
		}
	}
}

func TestTrialFileLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	must(t, tryNewFile(dir))
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("the directory has %v: %v", entries, err)
	}
	if err := tryNewFile(filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("in a missing directory, the error is %v", err)
	}
}
