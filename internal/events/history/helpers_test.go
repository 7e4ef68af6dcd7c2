package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/testkit/memdisk"
)

// startMs is the log time before the first revision, and the time of the test's clock.
const startMs = 1_760_000_000_000

// A node is a history with a log in which each revision takes a millisecond. It is its own Cluster.
type node struct {
	*History
	applied atomic.Uint64
	other   *node // the other member, or nil
	link    *link // delays the answers of this node, unless nil
}

func (n *node) ID() string         { return n.config.ClusterID }
func (n *node) AgeTime() time.Time { return time.UnixMilli(startMs) }

func (n *node) OtherMembers() ([]string, bool) {
	if n.other == nil {
		return nil, true
	}
	return []string{"other"}, true
}

func (n *node) AskHistory(ctx context.Context, _ string, request []byte) ([]byte, error) {
	reply := n.other.Answer(request)
	if n.other.link != nil {
		return reply, n.other.link.carry(ctx, reply)
	}
	return reply, nil
}

func memoryFiles() storage.Files { return memdisk.New().Open().History }

// start opens a history. The fields of config that are zero get large limits.
func start(t testing.TB, config Config, other *node) *node {
	t.Helper()
	n := &node{other: other}
	if config.Files == nil {
		config.Files = memoryFiles()
	}
	if config.ClusterID == "" {
		config.ClusterID = "c1"
	}
	if config.BytesMax == 0 {
		config.BytesMax = 1 << 40
	}
	config.Retention, config.Logger = 72*time.Hour, hclog.NewNullLogger()
	if config.FreeBytes == nil {
		config.FreeBytes = func() (uint64, error) { return 1 << 50, nil }
	}
	config.LogTimeMs = func() int64 { return startMs + int64(n.applied.Load()) }
	var err error
	if n.History, err = Open(config); err != nil {
		t.Fatal(err)
	}
	n.Start(n)
	t.Cleanup(func() { n.Close(context.Background()) })
	return n
}

// increase returns the event of a revision: an increase of one of 10,000 groups.
func increase(at uint64) counter.Event {
	random := rand.NewPCG(at, at)
	return counter.Event{
		Revision: at, Kind: counter.Increase, Group: fmt.Sprint("room:", random.Uint64()%10_000), Key: "likes",
		Value: int64(random.Uint64() % 100_000), Delta: 1, TimeMs: startMs + int64(at),
	}
}

func (n *node) publish(at uint64, events ...counter.Event) {
	n.applied.Store(at)
	n.Publish(at, events)
}

// apply publishes the increases up to a revision.
func (n *node) apply(upTo uint64) {
	for at := n.applied.Load() + 1; at <= upTo; at++ {
		n.publish(at, increase(at))
	}
}

func (n *node) restore(at uint64) {
	n.applied.Store(at)
	n.Restored(at)
}

// check reads from a position to the last applied revision, and compares the events.
func (n *node) check(t testing.TB, position uint64) error {
	t.Helper()
	for position < n.applied.Load() {
		events, upTo, err := n.Read(position, "")
		if err != nil {
			return err
		}
		for _, e := range events {
			if position++; e != increase(position) {
				t.Fatalf("got %+v, want %+v", e, increase(position))
			}
		}
		if position != upTo || len(events) == 0 {
			t.Fatalf("%d events end at %d, but the position is %d", len(events), position, upTo)
		}
	}
	return nil
}

func (n *node) mustCheck(t testing.TB, position uint64) {
	t.Helper()
	if err := n.check(t, position); err != nil {
		t.Fatal(err)
	}
}

// onlyFile returns the name and the content of the single file.
func onlyFile(t testing.TB, files storage.Files) (name string, content []byte) {
	t.Helper()
	sizes, err := files.List()
	for name = range sizes {
		content, err = files.Read(name, 0, sizes[name])
	}
	if err != nil || len(sizes) != 1 {
		t.Fatalf("the files are %v: %v", sizes, err)
	}
	return name, content
}
