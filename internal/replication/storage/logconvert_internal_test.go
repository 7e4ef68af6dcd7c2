package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/testkit/need"
)

// withLog creates a data directory whose log begins at index 1.
func withLog(t *testing.T, kind LogStore, entries []*raft.Log) Config {
	t.Helper()
	config, err := Config{Dir: t.TempDir(), NodeID: "n1", LogStore: kind, Timeout: time.Minute, Fatal: func(error) {}}.withDefaults()
	must(t, err)
	d, err := openDirectory(config)
	must(t, err)
	must(t, errors.Join(d.log.StoreLogs(entries), d.close()))
	return config
}

// wantLog opens a directory, and checks that it then has one log with the entries in want.
func wantLog(t *testing.T, config Config, kinds []LogStore, want []*raft.Log) {
	t.Helper()
	d, err := openDirectory(config)
	must(t, err)
	must(t, errors.Join(compareLog(d.log, want), d.close()))
	logs, _ := filepath.Glob(filepath.Join(config.Dir, "log.*"))
	if len(logs) != 1 || filepath.Base(logs[0]) != d.logStore.name() || !slices.Contains(kinds, d.logStore) {
		t.Errorf("the directory has %v and uses %s, want one of %v", logs, d.logStore, kinds)
	}
}

// TestInterruptedConversionOfTheLog stops after each step, and starts again with each setting.
func TestInterruptedConversionOfTheLog(t *testing.T) {
	need.Slow(t)
	want := batchOf(1, 3, 20, 10)
	const renamed, retired = 2, 4 // after these steps, the new and the old log have their next names
	for _, from := range LogStores() {
		for done := range len(conversion{directory: &directory{}}.steps()) + 1 {
			for _, next := range []LogStore{"", from, from.other()} {
				t.Run(fmt.Sprintf("%s, %d steps, then %q", from, done, next), func(t *testing.T) {
					config := withLog(t, from, want)
					d, err := openDirectory(config)
					must(t, err)
					identity, _, err := d.identity.Load()
					must(t, err)
					for _, step := range (conversion{d, from.other(), identity, config}).steps()[:done] {
						must(t, step())
					}
					must(t, d.close())
					// A crash may also leave half of a temporary log.
					for _, name := range []string{boltLogFile + temporarySuffix, walListPath(walLogDir + temporarySuffix)} {
						_ = os.Truncate(filepath.Join(config.Dir, name), 5000)
					}

					kinds := []LogStore{next}
					switch config.LogStore = next; {
					case next != "":
					case done < renamed:
						kinds = []LogStore{from}
					case done < retired:
						kinds = LogStores()
					default:
						kinds = []LogStore{from.other()}
					}
					wantLog(t, config, kinds, want)
				})
			}
		}
	}
}

func TestConversionOfTheLog(t *testing.T) {
	need.Slow(t)
	unchecked := []*raft.Log{{Index: 7, Term: 1, Type: raft.LogNoop}, {Index: 8, Term: 2, Type: raft.LogConfiguration, Data: []byte("members")}}
	for name, entries := range map[string][]*raft.Log{
		"empty":             nil,
		"several segments":  batchOf(1<<32, 2, 10, 1<<20),
		"without checksums": unchecked,
	} {
		t.Run(name, func(t *testing.T) {
			config := withLog(t, LogStoreBolt, entries)
			for _, kind := range LogStores() {
				config.LogStore = kind
				wantLog(t, config, []LogStore{kind}, withChecksums(entries))
			}
		})
	}
}

// TestFailedConversionKeepsTheLog: a conversion must not give damaged entries valid checksums.
func TestFailedConversionKeepsTheLog(t *testing.T) {
	need.Slow(t)
	wrongTerm := batchOf(1, 1, 3, 0)
	wrongTerm[1].Term++
	for name, entries := range map[string][]*raft.Log{
		"a damaged term":    wrongTerm,
		"a damaged command": {{Index: 1, Data: []byte("damaged")}},
		"a gap":             append(batchOf(1, 1, 2, 0), batchOf(4, 1, 2, 0)...),
	} {
		config := withLog(t, LogStoreBolt, entries)
		config.LogStore, config.Verify = LogStoreWAL, func(entry *raft.Log) error {
			if bytes.Equal(entry.Data, []byte("damaged")) {
				return errors.New("wrong checksum")
			}
			return nil
		}
		if _, err := Open(config); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
		if logs, _ := filepath.Glob(filepath.Join(config.Dir, "log.*")); len(logs) != 1 || filepath.Base(logs[0]) != boltLogFile {
			t.Errorf("%s: the directory has %v", name, logs)
		}
	}
}

// TestTwoDifferentLogs: somebody copies a backup from before a conversion over the directory.
func TestTwoDifferentLogs(t *testing.T) {
	need.Slow(t)
	for _, replaced := range [][]*raft.Log{nil, batchOf(3, 2, 1, 0)} {
		config := withLog(t, LogStoreBolt, batchOf(1, 1, 3, 0))
		path := filepath.Join(config.Dir, boltLogFile)
		config.LogStore = LogStoreWAL
		must(t, os.Link(path, filepath.Join(config.Dir, "backup")))
		store, err := Open(config)
		must(t, err)
		must(t, errors.Join(store.Log.DeleteRange(3, 3), store.Log.StoreLogs(replaced), store.Close(), os.Rename(filepath.Join(config.Dir, "backup"), path)))
		for _, config.LogStore = range append(LogStores(), "") {
			if _, err := Open(config); !errors.Is(err, ErrOtherLogStore) {
				t.Errorf("with %q: %v", config.LogStore, err)
			}
		}
	}
}
