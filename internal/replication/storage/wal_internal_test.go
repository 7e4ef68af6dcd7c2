package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"

	"tally/internal/testkit/need"
)

const smallSegmentBytes = 4096

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func coveredUpTo(index uint64) func() uint64 { return func() uint64 { return index } }

func openSmallWAL(dir string) (*walLog, error) {
	return openWAL(dir, smallSegmentBytes, coveredUpTo(0), hclog.NewNullLogger())
}

func mustOpenWAL(tb testing.TB, dir string) *walLog {
	tb.Helper()
	log, err := openSmallWAL(dir)
	must(tb, err)
	return log
}

// releasedWAL is log.wal as release 0.9.0 opens it.
type releasedWAL struct {
	*raftwal.WAL
	list *metadb.BoltMetaDB // which the library does not close
}

func openReleasedWAL(tb testing.TB, dir string) releasedWAL {
	tb.Helper()
	list := &metadb.BoltMetaDB{}
	log, err := raftwal.Open(dir, raftwal.WithMetaStore(list), raftwal.WithSegmentSize(smallSegmentBytes), raftwal.WithLogger(hclog.NewNullLogger()))
	must(tb, err)
	return releasedWAL{log, list}
}

// StoreLogs also waits for a new segment, which the library begins in the background. Only the next
// append waits for that, so it repeats the entries, which the library then refuses.
func (l releasedWAL) StoreLogs(entries []*raft.Log) error {
	if err := l.WAL.StoreLogs(entries); err != nil {
		return err
	}
	if l.WAL.StoreLogs(entries) == nil {
		return errors.New("the library has stored the entries twice")
	}
	return nil
}

func (l releasedWAL) Close() error { return errors.Join(l.WAL.Close(), l.list.Close()) }

// batchOf returns count entries with about size bytes each.
func batchOf(first, term uint64, count, size int) (batch []*raft.Log) {
	for index := first; len(batch) < count; index++ {
		data := fmt.Appendf(nil, "entry %d.%s", index, bytes.Repeat([]byte("x"), size))
		batch = append(batch, &raft.Log{Index: index, Term: term, Data: data, AppendedAt: time.Unix(0, int64(index))})
	}
	return withChecksums(batch)
}

// storeBatches appends batches of three entries, and returns all entries.
func storeBatches(tb testing.TB, log raft.LogStore, batches int) (all []*raft.Log) {
	tb.Helper()
	last, err := log.LastIndex()
	must(tb, err)
	for range batches {
		batch := batchOf(last+uint64(len(all))+1, 1, 3, 40)
		must(tb, log.StoreLogs(batch))
		all = append(all, batch...)
	}
	return all
}

// compareLog returns an error unless log has exactly the entries in want.
func compareLog(log raft.LogStore, want []*raft.Log) error {
	var wantBounds [2]uint64
	if len(want) > 0 {
		wantBounds = [2]uint64{want[0].Index, want[len(want)-1].Index}
	}
	if bounds, err := boundsOf(log); err != nil || bounds != wantBounds {
		return fmt.Errorf("the log has the bounds %v, want %v (%v)", bounds, wantBounds, err)
	}
	for _, w := range want {
		var got raft.Log
		if err := log.GetLog(w.Index, &got); err != nil {
			return err
		}
		if wal, ok := log.(*walLog); ok {
			if s, _ := wal.find(w.Index); s.corrupt >= w.Index {
				got.AppendedAt = w.AppendedAt // only the batch's checksum covers it, and only metrics use it
			}
		}
		if got.Index != w.Index || got.Term != w.Term || got.Type != w.Type || !got.AppendedAt.Equal(w.AppendedAt) ||
			!bytes.Equal(got.Data, w.Data) || !bytes.Equal(got.Extensions, w.Extensions) {
			return fmt.Errorf("got %+v, want %+v", got, *w)
		}
	}
	return nil
}

// TestWALWithUpgradesAndDowngrades changes one log at random, in turn with this package and with the
// library that release 0.9.0 uses. Each must find what the other has left.
func TestWALWithUpgradesAndDowngrades(t *testing.T) {
	const rounds = 16
	for seed := range need.ByTier[uint64](1, 4) {
		random, dir := rand.New(rand.NewPCG(seed, 0)), t.TempDir()
		var want []*raft.Log
		for round := range uint64(rounds + 1) {
			var log logFile
			own := (round+seed)%2 == 0 || round == rounds
			// This version of the library cannot reopen a log whose end it has deleted. So it does that
			// only in its last turn.
			mayDeleteEnd := own || round >= rounds-2
			if own {
				wal := mustOpenWAL(t, dir)
				log, wal.listsLater = wal, func() bool { return seed >= 2 }
			} else {
				log = openReleasedWAL(t, dir)
			}
			if round == 0 {
				must(t, log.Set([]byte(incarnationKey), []byte("own")))
			}
			if value, err := log.Get([]byte(incarnationKey)); string(value) != "own" {
				t.Fatalf("seed %d, round %d: the incarnation is %q: %v", seed, round, value, err)
			}
			for changes := random.IntN(10); ; changes-- {
				if err := compareLog(log, want); err != nil {
					t.Fatalf("seed %d, round %d, %T: %v", seed, round, log, err)
				}
				if changes == 0 {
					break
				}
				want = changeAtRandom(t, random, log, want, round+1, mayDeleteEnd)
			}
			must(t, log.Close())
		}
	}
}

func changeAtRandom(t *testing.T, random *rand.Rand, log raft.LogStore, entries []*raft.Log, term uint64, mayDeleteEnd bool) []*raft.Log {
	t.Helper()
	next := 1 + random.Uint64N(1000)
	if n := len(entries); n > 0 {
		next = entries[n-1].Index + 1
		switch at := random.IntN(n); random.IntN(8) {
		case 0:
			must(t, log.DeleteRange(entries[0].Index, entries[at].Index))
			return entries[at+1:]
		case 1:
			if !mayDeleteEnd {
				break
			}
			must(t, log.DeleteRange(entries[at].Index, next-1))
			return entries[:at]
		}
	}
	batch := batchOf(next, term, 1+random.IntN(8), random.IntN(600))
	must(t, log.StoreLogs(batch))
	return append(entries, batch...)
}

// TestWALWaitsOnlyWhereItMust holds the locks that are held during syncs.
func TestWALWaitsOnlyWhereItMust(t *testing.T) {
	log := mustOpenWAL(t, t.TempDir())
	want := storeBatches(t, log, 30)

	log.appending.Lock()
	must(t, log.DeleteRange(1, 60))
	log.listing.Lock()
	must(t, compareLog(log, want[60:]))
	log.appending.Unlock()
	storeBatches(t, log, 1)
	log.listing.Unlock()
	must(t, log.Close())
}

// TestWALUnderConcurrentUse appends, compacts and reads at once, as a leader does.
func TestWALUnderConcurrentUse(t *testing.T) {
	need.Slow(t)
	dir := t.TempDir()
	log := mustOpenWAL(t, dir)
	log.listsLater = always
	var others sync.WaitGroup
	var done atomic.Bool
	stored := make(chan uint64, 100)
	others.Go(func() {
		for last := range stored {
			if err := log.DeleteRange(1, last-1); err != nil {
				t.Error(err)
			}
		}
	})
	others.Go(func() {
		for !done.Load() {
			first, last := log.bounds()
			for _, index := range []uint64{first, last} {
				if err := log.GetLog(index, &raft.Log{}); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
					t.Error(err)
					return
				}
			}
		}
	})
	var batch []*raft.Log
	for i := range uint64(cap(stored)) {
		batch = batchOf(2*i+1, 1, 2, 400)
		if err := log.StoreLogs(batch); err != nil {
			t.Error(err)
		}
		stored <- batch[1].Index
	}
	close(stored)
	done.Store(true)
	others.Wait()
	must(t, log.Close())
	log = mustOpenWAL(t, dir)
	must(t, errors.Join(compareLog(log, batch[1:]), log.Close()))
	if segments, _ := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix)); len(segments) != 1 {
		t.Errorf("the segments %v are left", segments)
	}
}

func TestWALRefusesGaps(t *testing.T) {
	log := mustOpenWAL(t, t.TempDir())
	want := storeBatches(t, log, 2)
	for name, err := range map[string]error{
		"a gap before a batch": log.StoreLogs(batchOf(8, 1, 1, 0)),
		"a gap in a batch":     log.StoreLogs(append(batchOf(7, 1, 1, 0), batchOf(9, 1, 1, 0)...)),
		"an existing index":    log.StoreLogs(batchOf(6, 1, 1, 0)),
		"deleting the middle":  log.DeleteRange(2, 5),
	} {
		if err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
	must(t, errors.Join(compareLog(log, want), log.Close()))
}

// TestMarkIsSyncedLater closes the file, so that the sync shows as an error.
func TestMarkIsSyncedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mark, err := openWALMark(t.TempDir())
		must(t, err)
		mark.syncing.Lock()
		must(t, errors.Join(mark.set(segment{}), mark.file.Close()))
		mark.syncing.Unlock()
		time.Sleep(walMarkDelay)
		synctest.Wait()
		if failure := mark.failure.Load(); failure == nil || !errors.Is(mark.set(segment{}), *failure) {
			t.Errorf("the failure of the sync is %v", failure)
		}
	})
}

func FuzzWALSegment(f *testing.F) {
	info := segmentInfo{BaseIndex: 1, Codec: segmentCodec}
	s, first := segment{segmentInfo: info}.withEntries(batchOf(1, 1, 2, 3), nil)
	_, index := s.withIndex()
	f.Add(append(first, index...))
	f.Add(first[segmentHeaderBytes:])
	f.Add(append(flipped(first, segmentHeaderBytes+2*frameBytes), index...))
	f.Fuzz(func(t *testing.T, data []byte) {
		if entry, ok := decodeEntryFrame(data); ok && dataBytes(&entry) > len(data) {
			t.Errorf("%+v is larger than its frame", entry)
		}
		sealed := info
		sealed.MaxIndex = 5
		for _, s := range []segment{scanSegment(info, data, 0), scanSegment(info, data, len(data)), scanSegment(sealed, data, 0)} {
			for index := s.BaseIndex; index < s.next(); index++ {
				if from, to := s.span(index); from > to || from == to && index > s.lost || to > len(data) {
					t.Errorf("entry %d is from %d to %d of %d bytes", index, from, to, len(data))
				}
			}
		}
	})
}

func FuzzWALList(f *testing.F) {
	f.Add([]byte(`{"NextSegmentID":1,"Segments":[{"BaseIndex":1,"MinIndex":1,"Codec":1}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		list, err := decodeSegmentList(data)
		if err == nil && len(list.Segments) == 0 || err != nil && !errors.Is(err, ErrDamaged) {
			t.Errorf("got %+v, %v", list, err)
		}
	})
}

// files are the contents of the files in a directory, by name.
type files map[string][]byte

func readFiles(tb testing.TB, dir string) files {
	tb.Helper()
	entries, err := os.ReadDir(dir)
	must(tb, err)
	found := files{}
	for _, entry := range entries {
		found[entry.Name()], err = os.ReadFile(filepath.Join(dir, entry.Name()))
		must(tb, err)
	}
	return found
}

// write makes f the content of dir. It omits files that are nil.
func (f files) write(tb testing.TB, dir string) {
	tb.Helper()
	must(tb, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)))
	for name, data := range f {
		if data != nil {
			must(tb, os.WriteFile(filepath.Join(dir, name), data, 0o600))
		}
	}
}
