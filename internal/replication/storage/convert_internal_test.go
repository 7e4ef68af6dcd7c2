package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"tally/internal/testkit/need"
)

// oldFiles are the files of a directory of the old format. Only node.json is ever parsed.
func oldFiles() map[string]string {
	return map[string]string{
		identityFile:                   `{"version": 1, "nodeId": "n1"}`,
		boltLogFile:                    "old log",
		stableFile:                     "old votes",
		snapshotsDir + "/1-2-3/a.json": "old snapshot",
	}
}

func oldDirectory(t *testing.T) Config {
	t.Helper()
	config := Config{Dir: filepath.Join(t.TempDir(), "data"), NodeID: "n1", Fatal: func(err error) { t.Error(err) }}
	for name, content := range oldFiles() {
		path := filepath.Join(config.Dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return config
}

func wantOldFiles(t *testing.T, dir string) {
	t.Helper()
	for name, want := range oldFiles() {
		if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
			t.Errorf("%s has %q: %v", name, got, err)
		}
	}
}

func TestOldFormatIsRefusedAndUnchanged(t *testing.T) {
	config := oldDirectory(t)
	_, openErr := Open(config)
	_, _, ownerErr := Owner(config.Dir)
	for _, err := range []error{openErr, ownerErr, Create(config, nil), Replace(config, nil)} {
		if !errors.Is(err, ErrOldFormat) || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "tally migrate --data-dir "+config.Dir) {
			t.Errorf("got %v", err)
		}
	}
	wantOldFiles(t, config.Dir)
	if entries, err := os.ReadDir(config.Dir); len(entries) != len(oldFiles()) {
		t.Errorf("the directory has %v: %v", entries, err)
	}
}

// TestInterruptedConversion repeats a conversion that was interrupted while it wrote the new files
// (step -1), or after any step that moves them.
func TestInterruptedConversion(t *testing.T) {
	need.Slow(t)
	const interrupted, repeated = 9000, 9001 // the log entries that tell the two runs apart
	for done := -1; done <= len(replacementSteps("")); done++ {
		config := oldDirectory(t)
		replacement := config
		replacement.Dir = filepath.Join(config.Dir, replacementDir)
		if done < 0 {
			replacement.Dir += temporarySuffix
		}
		fill(t, replacement, interrupted)
		if err := makeDir(filepath.Join(replacement.Dir, OldFilesDir)); err != nil {
			t.Fatal(err)
		}
		for _, step := range replacementSteps(config.Dir)[:max(0, done)] {
			if err := step(); err != nil {
				t.Fatal(err)
			}
		}
		// Until the first step has moved node.json, the old build can run and make changes.
		want, wantErr := uint64(interrupted), ErrCurrentFormat
		if done <= 0 {
			want, wantErr = repeated, nil
			if _, err := Open(config); !errors.Is(err, ErrOldFormat) {
				t.Errorf("a node after %d steps: %v", done, err)
			}
		}
		err := Convert(config.Dir, func() (Config, error) {
			wantOldFiles(t, config.Dir)
			return config, nil
		}, func(store *Store) error {
			_, transport := raft.NewInmemTransport("")
			sink, err := store.Snapshots.Create(1, repeated, 1, raft.Configuration{}, 1, transport)
			if err != nil {
				return err
			}
			return errors.Join(sink.Close(), store.Log.StoreLog(&raft.Log{Index: repeated, Term: 1}))
		})
		if !errors.Is(err, wantErr) {
			t.Fatalf("after %d steps: %v", done, err)
		}
		wantOldFiles(t, filepath.Join(config.Dir, OldFilesDir))
		store, err := Open(config)
		if err != nil {
			t.Fatalf("after %d steps: %v", done, err)
		}
		if last, err := store.Log.LastIndex(); last != want {
			t.Errorf("after %d steps, the log ends at %d: %v", done, last, err)
		}
		if list, err := store.Snapshots.List(); len(list) != 1 || list[0].Index != want {
			t.Errorf("after %d steps, the snapshots are %v: %v", done, list, err)
		}
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestFailedConversionKeepsTheOldFiles(t *testing.T) {
	config, full := oldDirectory(t), errors.New("the disk is full")
	err := Convert(config.Dir, func() (Config, error) { return config, nil }, func(*Store) error { return full })
	if !errors.Is(err, full) || errors.Is(err, ErrUnfinished) {
		t.Errorf("got %v", err)
	}
	wantOldFiles(t, config.Dir)
}
