package asynclog_test

import (
	"errors"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/asynclog"
)

// heldStore is a store whose writes end when the test says so.
type heldStore struct {
	*raft.InmemStore
	results chan func() error // one for each write
	sizes   []int
}

func (s *heldStore) StoreLogs(entries []*raft.Log) error {
	if err := (<-s.results)(); err != nil {
		return err
	}
	s.sizes = append(s.sizes, len(entries))
	return s.InmemStore.StoreLogs(entries)
}

// finish ends one write, and waits for all consequences.
func (s *heldStore) finish(result func() error) {
	synctest.Wait()
	s.results <- result
	synctest.Wait()
}

func succeed() error { return nil }

type fixture struct {
	*asynclog.Log
	store *heldStore
	leads bool
	fatal error
}

// newFixture returns the log of a leader that is writing entry 1.
func newFixture(t *testing.T) *fixture {
	f := &fixture{store: &heldStore{InmemStore: raft.NewInmemStore(), results: make(chan func() error)}, leads: true}
	f.Log = asynclog.New(f.store, func() bool { return f.leads })
	if err := f.StoreLog(command(1)); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	return f
}

func command(index uint64) *raft.Log { return &raft.Log{Index: index, Term: 2, Type: raft.LogCommand} }

// waiters are the calls that must wait for the queue. Some then write to the store themselves.
var waiters = []struct {
	name   string
	writes bool
	call   func(*fixture) error
}{
	{"acknowledgement", false, func(f *fixture) error { return f.WaitSynced(1) }},
	{"term", false, func(f *fixture) error {
		return f.Stable(f.store, func(err error) { f.fatal = err }).SetUint64([]byte("CurrentTerm"), 3)
	}},
	{"deletion", false, func(f *fixture) error { return f.DeleteRange(1, 1) }},
	{"flush", false, (*fixture).Flush},
	{"configuration", true, func(f *fixture) error { return f.StoreLog(&raft.Log{Index: 2, Type: raft.LogConfiguration}) }},
	{"no-op", true, func(f *fixture) error { return f.StoreLog(&raft.Log{Index: 2, Type: raft.LogNoop}) }},
	{"follower or only voter", true, func(f *fixture) error {
		f.leads = false
		return f.StoreLog(command(2))
	}},
}

func inBackground(call func() error) chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	synctest.Wait()
	return result
}

func TestCallsWaitForTheQueue(t *testing.T) {
	for _, test := range waiters {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				result := inBackground(func() error { return test.call(f) })
				if len(result) > 0 {
					t.Error("it returned before the queue was synced")
				}
				f.store.finish(succeed)
				if test.writes {
					if len(result) > 0 {
						t.Error("it returned before its own entry was synced")
					}
					f.store.finish(succeed)
				}
				if err := <-result; err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestNothingSucceedsAfterAFailedWrite(t *testing.T) {
	for name, fail := range map[string]func() error{
		"error":           func() error { return errors.New("I/O error") },
		"goroutine ended": func() error { runtime.Goexit(); return nil },
	} {
		for _, test := range waiters {
			t.Run(name+"/"+test.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFixture(t)
					result := inBackground(func() error { return test.call(f) })
					f.store.finish(fail)
					if <-result == nil {
						t.Error("it succeeded")
					}
					if (f.fatal != nil) != (test.name == "term") {
						t.Errorf("fatal was called with %v", f.fatal)
					}
					if f.leads = true; f.StoreLog(command(2)) == nil {
						t.Error("a later entry was accepted")
					}
				})
			})
		}
	}
}

func TestQueuedEntriesAreReadAndShareAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		if err := errors.Join(f.StoreLog(command(2)), f.StoreLogs([]*raft.Log{command(3), command(4)})); err != nil {
			t.Fatal(err)
		}
		check := func() {
			var entry raft.Log
			for index := uint64(1); index <= 4; index++ {
				if err := f.GetLog(index, &entry); err != nil || entry.Index != index {
					t.Errorf("entry %d is %d: %v", index, entry.Index, err)
				}
			}
			if err := f.GetLog(5, &entry); !errors.Is(err, raft.ErrLogNotFound) {
				t.Errorf("entry 5: %v", err)
			}
			if last, err := f.LastIndex(); last != 4 {
				t.Errorf("the last index is %d: %v", last, err)
			}
		}
		for range 2 {
			check()
			f.store.finish(succeed)
		}
		check()
		if want := []int{1, 3}; !slices.Equal(f.store.sizes, want) {
			t.Errorf("the writes had %v entries, want %v", f.store.sizes, want)
		}
	})
}

func TestRepliesWaitOnlyForTheirEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		if err := f.StoreLog(command(2)); err != nil {
			t.Fatal(err)
		}
		first := inBackground(func() error { return f.WaitSynced(1) })
		both := inBackground(func() error { return f.WaitSynced(2) })
		f.store.finish(succeed)
		if len(first) != 1 || len(both) != 0 {
			t.Errorf("entry 1 is synced; its reply has arrived: %t, that of entry 2: %t", len(first) == 1, len(both) == 1)
		}
		f.store.finish(succeed)
		if err := errors.Join(<-first, <-both); err != nil {
			t.Error(err)
		}
	})
}

func TestLargeQueueIsWrittenInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		for i, kibibytes := range []int{400, 400, 400, 2000, 1} {
			entry := command(uint64(2 + i))
			entry.Data = make([]byte, kibibytes<<10)
			if err := f.StoreLog(entry); err != nil {
				t.Fatal(err)
			}
		}
		want := []int{1, 2, 1, 1, 1}
		for range want {
			f.store.finish(succeed)
		}
		if !slices.Equal(f.store.sizes, want) {
			t.Errorf("the writes had %v entries; want %v", f.store.sizes, want)
		}
	})
}
