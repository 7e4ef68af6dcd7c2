package archive_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/fsm"
	"tally/internal/backup/archive"
	"tally/internal/backup/objstore"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// memory is a Store that counts its calls, and can fail or hang. Like a bucket with a retention lock,
// it refuses to replace a file.
type memory struct {
	mu     sync.Mutex
	files  map[string][]byte
	calls  map[string]int       // by method
	stored map[string]time.Time // by the store's clock
	fault  func(ctx context.Context, method, name string) error
}

func newMemory() *memory {
	return &memory{files: map[string][]byte{}, calls: map[string]int{}, stored: map[string]time.Time{}}
}

var errAway = errors.New("the bucket is away")

func away(context.Context, string, string) error { return errAway }

func hang(ctx context.Context, _, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

func (m *memory) inject(fault func(ctx context.Context, method, name string) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = fault
}

func (m *memory) call(ctx context.Context, method, name string, do func()) error {
	m.mu.Lock()
	m.calls[method]++
	fault := m.fault
	m.mu.Unlock()
	if fault != nil {
		if err := fault(ctx, method, name); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() == nil {
		do()
	}
	return ctx.Err()
}

func (m *memory) Put(ctx context.Context, name string, content io.Reader) error {
	data, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	var refusal error
	err = m.call(ctx, "put", name, func() {
		if m.files[name] != nil {
			refusal = fs.ErrExist
			return
		}
		m.files[name], m.stored[name] = data, time.Now()
	})
	return errors.Join(err, refusal)
}

// damage changes a file behind the back of the cluster. If change returns nil, it deletes the file.
func (m *memory) damage(name string, change func([]byte) []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files[name] = change(bytes.Clone(m.files[name])); m.files[name] == nil {
		delete(m.files, name)
	}
}

func flip(data []byte) []byte { data[len(data)-1] ^= 4; return data }

func remove([]byte) []byte { return nil }

func (m *memory) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	var data []byte
	if err := m.call(ctx, "get", name, func() { data = m.files[name] }); err != nil {
		return nil, err
	}
	if data == nil {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

func (m *memory) List(ctx context.Context, folder string) (files []objstore.File, err error) {
	found := map[string]objstore.File{}
	err = m.call(ctx, "list", folder, func() {
		for name, data := range m.files {
			if rest, ok := strings.CutPrefix(name, strings.TrimPrefix(folder+"/", "/")); ok {
				rest, _, _ = strings.Cut(rest, "/")
				found[rest] = objstore.File{Name: rest, Bytes: int64(len(data)), Stored: m.stored[name]}
			}
		}
	})
	return slices.Collect(maps.Values(found)), err
}

func (m *memory) Delete(ctx context.Context, name string) error {
	return m.call(ctx, "delete", name, func() { delete(m.files, name) })
}

// count returns the calls since the last count.
func (m *memory) count() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	calls := m.calls
	m.calls = map[string]int{}
	return calls
}

// only returns a copy of the files whose names have a prefix, without that prefix.
func (m *memory) only(prefix string) *memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	part := newMemory()
	for name, data := range m.files {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			part.files[rest] = bytes.Clone(data)
		}
	}
	return part
}

// names returns the sorted names that contain text.
func (m *memory) names(text string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.only("").files)), func(name string) bool { return !strings.Contains(name, text) })
}

// interval is the BackupInterval of the tests.
const interval = time.Second

// options returns a cluster that writes to the store.
func options(nodes int, store archive.Store, changes ...func(*server.Config)) clustertest.Options {
	return clustertest.Options{Nodes: nodes, Configure: func(c *server.Config) {
		c.BackupTo, c.BackupInterval = "the-archive", interval
		c.CommitTimeout = 100 * time.Millisecond // fewer empty messages to simulate
		c.Between.Archive = func(archive.Store) archive.Store { return store }
		for _, change := range changes {
			change(c)
		}
	}}
}

// shortLog makes nodes compact their logs within a few entries.
func shortLog(c *server.Config) {
	c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = 50*time.Millisecond, 5, 5
}

func shortKeep(c *server.Config) { c.BackupKeep = 14 * time.Second }

// like counts one like, and returns its revision.
func like(t *testing.T, n *clustertest.Node) uint64 {
	t.Helper()
	reply := n.Increase("post", "likes", 1)
	if !reply.OK() {
		t.Fatal(reply)
	}
	return reply.Revision
}

// likeFor counts a like twice a second.
func likeFor(t *testing.T, n *clustertest.Node, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		like(t, n)
	}
}

// settle waits until the archive has everything, and returns the series.
func settle(c *clustertest.Cluster) (series string) {
	leader := c.WaitLeader()
	c.WaitFor("a complete archive", func() bool {
		status := leader.Status().Archive
		series = status.Series
		return status.Revision == leader.Machine().AppliedIndex()
	})
	return series
}

func open(t *testing.T, location string, access objstore.Access) archive.Store {
	t.Helper()
	store, err := objstore.Open(location, access)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func restore(t *testing.T, store archive.Store, until archive.Until) *fsm.Machine {
	t.Helper()
	state, err := archive.Read(t.Context(), store, until, nil)
	if err != nil {
		t.Fatalf("until %+v: %v", until, err)
	}
	machine, backup := fsm.NewMachine(fsm.Config{}), state.Backup()
	if err := errors.Join(machine.Restore(backup), backup.Close()); err != nil {
		t.Fatal(err)
	}
	return machine
}

func likesOf(m *fsm.Machine) int64 {
	for _, c := range m.Read("post", []string{"likes"}).Counters {
		return c.Value
	}
	return 0
}

// wantNewest checks that the newest state of the archive is that of the node.
func wantNewest(t *testing.T, store archive.Store, n *clustertest.Node) {
	t.Helper()
	if got, want := restore(t, store, archive.Until{}).StateHash(), n.Machine().StateHash(); got != want {
		t.Errorf("the archive has the state %v, and %s has %v", got, n.ID, want)
	}
}

func wantRefusal(t *testing.T, store archive.Store, until archive.Until, texts ...string) {
	t.Helper()
	_, err := archive.Read(t.Context(), store, until, nil)
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("until %+v: got %v, want an error with %q", until, err, text)
		}
	}
}

// check returns the report of the only series. It has one problem for each of the texts.
func check(t *testing.T, store archive.Store, problems ...string) archive.Report {
	t.Helper()
	reports, err := archive.Check(t.Context(), store, nil)
	if err != nil || len(reports) != 1 {
		t.Fatalf("got %+v, %v; want one series", reports, err)
	}
	if !slices.EqualFunc(reports[0].Problems, problems, strings.Contains) {
		t.Errorf("the problems are %q, want %q", reports[0].Problems, problems)
	}
	return reports[0]
}

// metricOf returns the value of a metric without labels.
func metricOf(n *clustertest.Node, name string) string {
	_, after, _ := strings.Cut(string(n.Do("GET", "/metrics", "").Body), "\n"+name+" ")
	value, _, _ := strings.Cut(after, "\n")
	return value
}
