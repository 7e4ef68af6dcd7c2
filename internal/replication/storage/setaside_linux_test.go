package storage

import (
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"tally/internal/testkit/need"
)

func TestSetAsideAtAMountPointMovesNothing(t *testing.T) {
	need.Slow(t)
	for _, name := range []string{historyDir, snapshotsDir, setAsideDir} {
		t.Run(name, func(t *testing.T) {
			config := usedDirectory(t)
			want := filesIn(t, config.Dir)
			// Only this thread sees the mount. It stays locked, so it ends with the test.
			runtime.LockOSThread()
			if err := syscall.Unshare(syscall.CLONE_NEWNS); err != nil {
				need.Missing(t, "a mount needs root: %v", err)
			}
			path := filepath.Join(config.Dir, name)
			must(t, os.MkdirAll(path, 0o700))
			must(t, syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""))
			must(t, syscall.Mount(path, path, "", syscall.MS_BIND, ""))

			_, err := SetAside(config.Dir)
			if err == nil || !strings.Contains(err.Error(), "nothing was moved, because files cannot move across a mount point") {
				t.Errorf("got %v", err)
			}
			if !maps.Equal(filesIn(t, config.Dir), want) {
				t.Error("the files have changed")
			}
			store, err := Open(config)
			must(t, err)
			must(t, store.Close())

			must(t, syscall.Unmount(path, 0))
			_, err = SetAside(config.Dir)
			must(t, err)
		})
	}
}
