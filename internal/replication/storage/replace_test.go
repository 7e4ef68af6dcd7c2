package storage_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"tally/internal/replication/storage"
	"tally/internal/testkit/need"
)

// renew gives a store 9 entries.
func renew(store *storage.Store) error {
	return store.Log.StoreLogs(entries(1, 9))
}

// lastIndex opens a data directory of n1 and returns the index of its last entry.
func lastIndex(tb testing.TB, config storage.Config) uint64 {
	tb.Helper()
	store, err := storage.Open(config)
	if err != nil {
		tb.Fatal(err)
	}
	defer mustClose(tb, store)
	last, err := store.Log.LastIndex()
	if err != nil {
		tb.Fatal(err)
	}
	return last
}

func TestReplace(t *testing.T) {
	need.Slow(t)
	for _, logStore := range storage.LogStores() {
		config := fileConfig(t, filepath.Join(t.TempDir(), "data"))
		config.LogStore = logStore
		if _, _, err := storage.Owner(config.Dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("a missing directory has an owner: %v", err)
		}
		if err := storage.Create(config, func(store *storage.Store) error { return store.Log.StoreLogs(entries(1, 7)) }); err != nil {
			t.Fatal(err)
		}
		if err := storage.Create(config, renew); !errors.Is(err, storage.ErrNotEmpty) {
			t.Errorf("created twice: %v", err)
		}
		if id, found, err := storage.Owner(config.Dir); id != "n1" || found != logStore || err != nil {
			t.Errorf("the directory belongs to %s with the log store %s: %v", id, found, err)
		}
		failure := errors.New("stop")
		if err := storage.Replace(config, func(_, store *storage.Store) error { return errors.Join(renew(store), failure) }); !errors.Is(err, failure) {
			t.Errorf("got %v", err)
		}
		if last := lastIndex(t, config); last != 7 {
			t.Errorf("%s: the last entry is %d after a replacement that failed", logStore, last)
		}
		err := storage.Replace(config, func(old, store *storage.Store) error {
			if last, err := old.Log.LastIndex(); last != 7 {
				t.Errorf("the old log ends at %d: %v", last, err)
			}
			if _, _, err := storage.Owner(config.Dir); !errors.Is(err, storage.ErrInUse) {
				t.Errorf("the directory is not locked: %v", err)
			}
			return renew(store)
		})
		if err != nil {
			t.Fatal(err)
		}
		if last := lastIndex(t, config); last != 9 {
			t.Errorf("%s: the last entry is %d after a replacement", logStore, last)
		}
		files, err := filepath.Glob(filepath.Join(config.Dir, "replacement*"))
		if len(files) > 0 || err != nil {
			t.Errorf("left behind: %v %v", files, err)
		}
	}
}

// Create refuses directories with other files, and leaves an empty one empty if it fails.
func TestCreateInAnUnsuitableDirectory(t *testing.T) {
	config := fileConfig(t, t.TempDir())
	failure := errors.New("stop")
	if err := storage.Create(config, func(*storage.Store) error { return failure }); !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
	if err := storage.Create(config, renew); err != nil {
		t.Errorf("after a failure: %v", err)
	}
	config.Dir = t.TempDir()
	mustWrite(t, filepath.Join(config.Dir, "letter.txt"), nil)
	if err := storage.Create(config, renew); err == nil || !strings.Contains(err.Error(), "letter.txt") {
		t.Errorf("got %v", err)
	}
}

// A node whose data was refused by its cluster may be the only one left, so its data can still
// start a new cluster.
func TestReplaceUnusableData(t *testing.T) {
	dir := used(t)
	store := mustOpen(t, dir)
	identity, _, err := store.Identity.Load()
	if err != nil {
		t.Fatal(err)
	}
	identity.Unusable = "it is outdated"
	if err := store.Identity.Save(identity); err != nil {
		t.Fatal(err)
	}
	mustClose(t, store)
	if _, err := storage.Open(fileConfig(t, dir)); !errors.Is(err, storage.ErrDamaged) {
		t.Errorf("got %v", err)
	}
	if err := storage.Replace(fileConfig(t, dir), func(_, store *storage.Store) error { return renew(store) }); err != nil {
		t.Fatal(err)
	}
	if last := lastIndex(t, fileConfig(t, dir)); last != 9 {
		t.Errorf("the last entry is %d", last)
	}
}

// Files that root creates in the directory of another user would keep that user's node from starting.
func TestDirectoryOfAnotherUser(t *testing.T) {
	need.Slow(t)
	if os.Geteuid() != 0 {
		need.Missing(t, "only root can give files to other users")
	}
	const other = 65532
	config := fileConfig(t, t.TempDir())
	refused := func(what string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "run the command as this user") {
			t.Errorf("%s: got %v", what, err)
		}
	}
	if err := os.Chown(config.Dir, other, other); err != nil {
		t.Fatal(err)
	}
	refused("create", storage.Create(config, renew))
	if _, _, err := storage.Owner(config.Dir); err == nil {
		t.Error("an empty directory has an owner")
	}
	if files, err := os.ReadDir(config.Dir); len(files) > 0 || err != nil {
		t.Errorf("left behind: %v %v", files, err)
	}

	config.Dir = used(t)
	if err := os.Chown(filepath.Join(config.Dir, "LOCK"), other, other); err != nil {
		t.Fatal(err)
	}
	_, err := storage.Open(config)
	refused("open", err)
	_, _, err = storage.Owner(config.Dir)
	refused("owner", err)
}

// A volume of Kubernetes belongs to root, and the node writes to it through its group.
func TestAllCommandsAcceptAVolumeOfRoot(t *testing.T) {
	need.Slow(t)
	if os.Geteuid() != 0 {
		need.Missing(t, "only root can act as another user")
	}
	served, restored := t.TempDir(), t.TempDir()
	for _, dir := range []string{served, restored} {
		mustWrite(t, filepath.Join(dir, "lost+found"), nil)
		if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, os.ModeSetgid|0o770)); err != nil {
			t.Fatal(err)
		}
	}
	if err := syscall.Seteuid(65532); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := syscall.Seteuid(0); err != nil {
			t.Fatal(err)
		}
	}()
	lastIndex(t, fileConfig(t, served))
	config := fileConfig(t, restored)
	if err := storage.Create(config, renew); err != nil {
		t.Fatal(err)
	}
	if _, _, err := storage.Owner(restored); err != nil {
		t.Fatal(err)
	}
	if err := storage.Replace(config, func(_, replacement *storage.Store) error { return renew(replacement) }); err != nil {
		t.Fatal(err)
	}
	if last := lastIndex(t, config); last != 9 {
		t.Errorf("the last index is %d", last)
	}
}

// TestOwnerOfAnotherDirectory: recovery needs existing data, so an empty directory would not help.
func TestOwnerOfAnotherDirectory(t *testing.T) {
	dir := t.TempDir()
	mustWrite(t, filepath.Join(dir, "passwd"), nil)
	if _, _, err := storage.Owner(dir); !strings.Contains(errorText(err), "choose the data directory of a node") {
		t.Errorf("got %v", err)
	}
}
