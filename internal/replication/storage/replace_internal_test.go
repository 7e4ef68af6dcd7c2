package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"tally/internal/testkit/need"
)

// TestInterruptedReplacement interrupts the installation of new files after each of its steps. The
// next start completes it.
func TestInterruptedReplacement(t *testing.T) {
	need.Slow(t)
	steps := len(replacementSteps(""))
	for done := range steps + 1 {
		config := Config{Dir: filepath.Join(t.TempDir(), "data"), NodeID: "n1", Fatal: func(err error) { t.Error(err) }}
		fill(t, config, 7)
		replacement := config
		replacement.Dir = filepath.Join(config.Dir, replacementDir)
		fill(t, replacement, 9000)
		for _, step := range replacementSteps(config.Dir)[:done] {
			if err := step(); err != nil {
				t.Fatal(err)
			}
		}
		store, err := Open(config)
		if err != nil {
			t.Errorf("after %d of %d steps: %v", done, steps, err)
			continue
		}
		if last, err := store.Log.LastIndex(); last != 9000 {
			t.Errorf("after %d of %d steps, the log ends at %d: %v", done, steps, last, err)
		}
		if list, err := store.Snapshots.List(); len(list) != 1 || list[0].Index != 9000 {
			t.Errorf("after %d of %d steps, the snapshots are %v: %v", done, steps, list, err)
		}
		if err := store.Close(); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(replacement.Dir); !os.IsNotExist(err) {
			t.Errorf("after %d of %d steps, files are left: %v", done, steps, err)
		}
	}
}

func TestFailureAfterTheCommitPoint(t *testing.T) {
	config := Config{Dir: filepath.Join(t.TempDir(), "data"), NodeID: "n1", Fatal: func(err error) { t.Error(err) }}
	fill(t, config, 7)
	err := Replace(config, func(_, _ *Store) error {
		// A link to itself makes the step that moves it fail.
		return os.Symlink(boltLogFile, filepath.Join(config.Dir, replacementDir+temporarySuffix, boltLogFile))
	})
	if !errors.Is(err, ErrUnfinished) {
		t.Errorf("got %v", err)
	}
}

// fill creates a data directory with one entry and a snapshot.
func fill(t *testing.T, config Config, index uint64) {
	t.Helper()
	store, err := Open(config)
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Log.StoreLog(&raft.Log{Index: index, Term: 1}); err != nil {
		t.Error(err)
	}
	_, transport := raft.NewInmemTransport("")
	sink, err := store.Snapshots.Create(1, index, 1, raft.Configuration{}, 1, transport)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Error(err)
	}
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}
