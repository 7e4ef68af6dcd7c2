package archive_test

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/fsm"
	"tally/internal/backup/archive"
	"tally/internal/backup/objstore"
	"tally/internal/testkit/need"
	"tally/internal/testkit/s3test"
)

// lone is a leader without Raft. Its entries after the first are filler, which changes no state.
type lone struct {
	machine *fsm.Machine
	writer  *archive.Writer
	frozen  atomic.Bool // its clock stands at the first entry
	deposed atomic.Bool
	filler  []byte
	read    atomic.Uint64 // the newest entry that the Writer has asked for
}

func (l *lone) Leading() bool               { return !l.deposed.Load() }
func (*lone) CatchUp(context.Context) error { return nil }

func (l *lone) Now() time.Time {
	if l.frozen.Load() {
		return time.UnixMilli(l.machine.TimeMs())
	}
	return time.Now()
}

func (l *lone) entry(index uint64) *raft.Log {
	if index == 1 {
		begin := fsm.Command{Type: fsm.TypeTerm, TimeMs: 946684800000, ClusterID: strings.Repeat("a", 32), Level: 1}
		return &raft.Log{Index: 1, Term: 1, Data: begin.Append(nil)}
	}
	return &raft.Log{Index: index, Term: 1, Type: raft.LogConfiguration, Data: l.filler}
}

func (l *lone) GetLog(index uint64, entry *raft.Log) error {
	*entry = *l.entry(index)
	l.read.Store(max(index, l.read.Load()))
	return nil
}

func (l *lone) apply(count int) {
	for range count {
		l.machine.Apply(l.entry(l.machine.AppliedIndex() + 1))
	}
}

// startLone returns a leader whose first base is in the store. Its filler cannot be compressed.
func startLone(t *testing.T, store archive.Store, fillerBytes int, changes ...func(*archive.Config)) *lone {
	l := &lone{machine: fsm.NewMachine(fsm.Config{}), filler: make([]byte, fillerBytes)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(l.filler) // never fails
	l.apply(1)
	config := archive.Config{
		Store: store, Interval: archive.DefaultInterval, Keep: archive.DefaultKeep, Machine: l.machine, Log: l, Records: raft.NewInmemStore(), Logger: hclog.NewNullLogger(),
	}
	for _, change := range changes {
		change(&config)
	}
	w, err := archive.NewWriter(config)
	if err != nil {
		t.Fatal(err)
	}
	l.writer = w
	w.Start(l)
	t.Cleanup(func() { w.Close(context.Background()) })
	synctest.Wait()
	return l
}

// Raft would otherwise delete entries before a new leader could upload them.
func TestManyEntriesAreUploadedBeforeTheInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		l := startLone(t, store, 0)
		for _, step := range []struct{ entries, want int }{{32767, 1}, {1, 32769}} {
			l.apply(step.entries)
			time.Sleep(time.Second)
			if got := restore(t, store, archive.Until{}).AppliedIndex(); got != uint64(step.want) {
				t.Errorf("the archive ends at %d, want %d", got, step.want)
			}
		}
	})
}

func TestBacklogIsBounded(t *testing.T) {
	need.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const entryMiB, entries = 2, 50
		store := newMemory()
		l := startLone(t, store, entryMiB<<20)
		store.inject(away)
		l.apply(entries)
		time.Sleep(time.Minute)
		if held := (l.read.Load() - 1) * entryMiB; held < 56 || held > 64+8 {
			t.Errorf("the Writer holds %d MiB, want 64 and one chunk", held)
		}
		store.inject(nil)
		time.Sleep(time.Minute)
		if report := check(t, store); report.Ranges[0].To.Revision != entries+1 || len(store.names("base-")) != 2 {
			t.Errorf("got %+v and %v; want all entries, and a new base after 64 MiB of them", report, store.names("base-"))
		}
	})
}

func TestStalledRequestsEnd(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	bucket := s3test.New(t.TempDir())
	endpoint, err := bucket.Listen()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bucket.Close() })
	store := open(t, s3test.Location, objstore.Access{Endpoint: endpoint, Keys: objstore.Keys{ID: "test", Secret: "test"}})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if _, err := store.List(ctx, ""); err != nil { // the client learns the region
		t.Fatal(err)
	}
	bucket.Inject(s3test.Stall)
	var requests sync.WaitGroup
	for name, request := range map[string]func() error{
		"put":    func() error { return store.Put(ctx, "file", strings.NewReader("x")) },
		"get":    func() error { _, err := store.Get(ctx, "file"); return err },
		"list":   func() error { _, err := store.List(ctx, ""); return err },
		"delete": func() error { return store.Delete(ctx, "file") },
	} {
		requests.Go(func() {
			if err := request(); err == nil || ctx.Err() != nil {
				t.Errorf("%s has not ended by itself: %v", name, err)
			}
		})
	}
	requests.Wait()
}
