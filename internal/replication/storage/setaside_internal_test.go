package storage

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// usedDirectory returns the data directory of a node with an entry, a snapshot and a history.
func usedDirectory(t *testing.T) Config {
	t.Helper()
	config := Config{Dir: filepath.Join(t.TempDir(), "data"), NodeID: "n1", Fatal: func(err error) { t.Error(err) }}
	fill(t, config, 7)
	must(t, diskFiles(filepath.Join(config.Dir, historyDir)).Write("events", []byte("old events")))
	return config
}

// filesIn returns the contents of the files below dir by their paths, except for the lock.
func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || name == lockFile {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(content)
		return err
	}))
	return files
}

// After each step of SetAside, a node has all of its data or does not start, and a second run finishes.
func TestInterruptedSetAside(t *testing.T) {
	original := usedDirectory(t)
	want := filesIn(t, original.Dir)
	for done, steps := 0, 1; done < steps; done++ {
		config := original
		config.Dir = filepath.Join(t.TempDir(), "data")
		must(t, os.CopyFS(config.Dir, os.DirFS(original.Dir)))
		must(t, os.Chmod(config.Dir, 0o700))
		a, err := openAside(config.Dir)
		must(t, err)
		plan, _, err := a.plan(time.Now())
		must(t, err)
		for _, step := range plan[:done] {
			must(t, step())
		}
		must(t, a.close())
		steps = len(plan)

		left := filesIn(t, config.Dir)
		delete(left, setAsideMark)
		if left[identityFile] == "" {
			_, openErr := Open(config)
			_, _, ownerErr := Owner(config.Dir)
			for _, err := range []error{openErr, ownerErr, CheckSetAside(config.Dir), Create(config, nil)} {
				if !errors.Is(err, errMoving) {
					t.Errorf("after %d of %d steps: got %v, want %v", done, steps, err, errMoving)
				}
			}
		} else if !maps.Equal(left, want) {
			t.Errorf("after %d of %d steps, node.json is in place, but other files are not", done, steps)
		}
		folder, err := SetAside(config.Dir)
		must(t, err)
		if !maps.Equal(filesIn(t, folder), want) {
			t.Errorf("after %d of %d steps, the second run does not have all files", done, steps)
		}
		must(t, CheckSetAside(config.Dir))
	}
}

func TestSetAsideKeepsEveryGeneration(t *testing.T) {
	config := usedDirectory(t)
	must(t, os.WriteFile(filepath.Join(config.Dir, identityFile), []byte("corrupt"), 0o600))
	generations := map[string]map[string]string{}
	for index := range uint64(3) { // within one second, so the names collide
		files := filesIn(t, config.Dir)
		maps.DeleteFunc(files, func(name, _ string) bool { return strings.HasPrefix(name, setAsideDir+"/") })
		folder, err := SetAside(config.Dir)
		must(t, err)
		generations[folder] = files
		if again, err := SetAside(config.Dir); again != "" || err != nil {
			t.Errorf("a second run returns %q, %v", again, err)
		}
		fill(t, config, 10+index)
	}
	for folder, want := range generations {
		if len(generations) != 3 || !maps.Equal(filesIn(t, folder), want) {
			t.Errorf("%s, one of %d folders, has other files than were set aside", folder, len(generations))
		}
	}
}

func TestSetAsideRefuses(t *testing.T) {
	config := usedDirectory(t)
	store, err := Open(config)
	must(t, err)
	if _, err := SetAside(config.Dir); !errors.Is(err, ErrInUse) || store.IsSetAside() {
		t.Errorf("while the node runs: %v", err)
	}
	must(t, store.Close())

	home := t.TempDir()
	must(t, os.WriteFile(filepath.Join(home, "letter"), nil, 0o600))
	must(t, os.Mkdir(filepath.Join(home, snapshotsDir), 0o700))
	if _, err := SetAside(home); !errors.Is(err, errOtherFiles) || len(filesIn(t, home)) != 1 {
		t.Errorf("with other files: %v", err)
	}
	if _, err := SetAside(filepath.Join(home, "typo")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a directory: %v", err)
	}

	must(t, os.Symlink(home, filepath.Join(config.Dir, setAsideDir)))
	if _, err := SetAside(config.Dir); err == nil || len(filesIn(t, home)) != 1 {
		t.Errorf("with a link: %v", err)
	}
}

// In a volume of Kubernetes, the node's user can write only through the group.
func TestOldKeepsTheRightsOfTheGroup(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o770))
	_, err := SetAside(dir)
	must(t, err)
	info, err := os.Stat(filepath.Join(dir, setAsideDir))
	must(t, err)
	if info.Mode().Perm() != 0o775 {
		t.Errorf("old has the mode %v", info.Mode())
	}
}

func TestOnlySetAsideLeavesItsMark(t *testing.T) {
	config := Config{Dir: t.TempDir(), NodeID: "n1", Fatal: func(err error) { t.Error(err) }}
	must(t, os.MkdirAll(filepath.Join(config.Dir, setAsideDir, "by-hand"), 0o700))
	for _, want := range []bool{false, true} {
		store, err := Open(config)
		must(t, err)
		if got := store.IsSetAside(); got != want {
			t.Errorf("IsSetAside is %v, want %v", got, want)
		}
		must(t, store.Close())
		_, err = SetAside(config.Dir)
		must(t, err)
	}
}

func TestCreateAcceptsOnlyANodeThatHasWaited(t *testing.T) {
	for name, c := range map[string]struct {
		use  func(*Store) error
		want error
	}{
		"waited": {func(s *Store) error { return s.Stable.SetUint64([]byte("CurrentTerm"), 0) }, nil},
		"voted":  {func(s *Store) error { return s.Stable.SetUint64([]byte("CurrentTerm"), 1) }, ErrNotEmpty},
		"confirmed a bootstrap": {func(s *Store) error {
			identity, _, err := s.Identity.Load()
			identity.ClusterID = "planned"
			return errors.Join(err, s.Identity.Save(identity))
		}, ErrNotEmpty},
	} {
		config := Config{Dir: t.TempDir(), NodeID: "n1", GenerateID: true, KeepsHistory: true, Fatal: func(err error) { t.Error(err) }}
		store, err := Open(config)
		must(t, err)
		must(t, errors.Join(c.use(store), store.Close()))
		config.GenerateID = false
		err = Create(config, func(*Store) error { return nil })
		if owner, _, _ := Owner(config.Dir); !errors.Is(err, c.want) || (owner == "n1") != (c.want == nil) {
			t.Errorf("%s: got %v and the owner %s, want %v", name, err, owner, c.want)
		}
	}
	// A corrupt node.json may have lost its cluster ID.
	if err := Create(usedDirectory(t), nil); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("with data: %v", err)
	}
}
