package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"tally/bench/internal/rig"
	"tally/counter"
	"tally/internal/events/history"
)

const (
	// liveStreams is the number of groups in a generated history.
	liveStreams = 200
	// revisionEvents is the number of events in a generated revision, which fills one block.
	revisionEvents = 512
	// eventBytesMin is less than a generated event takes on disk.
	eventBytesMin = 8
	// generatedTime is how far a generated history reaches back. Nothing expires during a benchmark.
	generatedTime = 23 * time.Hour
)

func streamID(number int) string { return fmt.Sprintf("live:%04d", number) }

// fillHistory gives each node a history of the given size, and returns the number of each stream's
// changes. Writing so many events would take minutes. So it makes one write for each block, and then
// replaces the history of these revisions by generated files.
func fillHistory(ctx context.Context, cluster *target, size int64) (changes [liveStreams]int64, _ error) {
	leader, err := cluster.leader(ctx)
	if err != nil {
		return changes, err
	}
	c, err := cluster.client()
	if err != nil {
		return changes, err
	}
	status, err := c.Cluster(ctx)
	if err := errors.Join(err, c.Close(), increaseSingly(ctx, cluster.Nodes[leader], int(size/revisionEvents/eventBytesMin))); err != nil {
		return changes, err
	}
	last, _, err := pollChanges(ctx, cluster.Nodes[leader], "now")
	if err := errors.Join(err, rig.Kill(cluster.Nodes)); err != nil {
		return changes, err
	}
	var dirs []string
	for _, n := range cluster.Nodes {
		dir := filepath.Join(n.DataDir, "history")
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
			return changes, err
		}
		dirs = append(dirs, dir)
	}
	endMs := time.Now().Add(-time.Minute).UnixMilli()
	timeOf := func(revision uint64) int64 {
		return endMs - generatedTime.Milliseconds()*int64(last-revision)/int64(last)
	}
	parts := make([]generatedHistory, min(runtime.GOMAXPROCS(0), 8))
	var generating errgroup.Group
	for i := range parts {
		g, count := &parts[i], uint64(len(parts))
		g.clusterID, g.dirs, g.timeOf = status.ClusterID, dirs, timeOf
		generating.Go(func() error { return g.generate(ctx, last*uint64(i)/count, last*uint64(i+1)/count, size/int64(count)) })
	}
	if err := generating.Wait(); err != nil {
		return changes, err
	}
	var total, bytes int64
	for i := range parts {
		for stream, count := range parts[i].changes {
			changes[stream] += count
			total += count
		}
		bytes += parts[i].bytes.Load()
	}
	fmt.Printf("the history has %d changes of %d streams in %d MiB\n", total, liveStreams, bytes>>20)
	return changes, cluster.restart(ctx)
}

// A generatedHistory is a part of a history. It is the cluster and the disk of the History that writes it.
type generatedHistory struct {
	clusterID string
	dirs      []string // each gets all files
	timeOf    func(revision uint64) (ms int64)

	changes [liveStreams]int64
	bytes   atomic.Int64
}

// generate writes the revisions after from, up to last. They have events until the files have the given size.
func (g *generatedHistory) generate(ctx context.Context, from, last uint64, size int64) error {
	at := from
	h, err := history.Open(history.Config{
		Retention: 2 * generatedTime, BytesMax: math.MaxInt64, Files: g, ClusterID: g.clusterID, Logger: hclog.New(&hclog.LoggerOptions{Level: hclog.Warn}),
		FreeBytes: func() (uint64, error) { return math.MaxInt64, nil }, LogTimeMs: func() int64 { return g.timeOf(at) },
	})
	if err != nil {
		return err
	}
	h.Restored(from)
	h.Start(g)
	next := liveEvents(&g.changes)
	for at++; at <= last && ctx.Err() == nil; at++ {
		var events []counter.Event
		if g.bytes.Load() < size {
			events = next(at, g.timeOf(at))
		}
		h.Publish(at, events)
		if at%((last-from)/100+1) == 0 { // a history drops what waits for its disk too long
			h.Sync(ctx)
		}
	}
	h.Close(ctx)
	return ctx.Err()
}

// liveEvents returns a function that makes the events of a revision: hearts, viewers and gifts of
// 100,000 users in random streams. It counts them in changes, and reuses its result.
func liveEvents(changes *[liveStreams]int64) func(revision uint64, timeMs int64) []counter.Event {
	var ids, users []string
	for i := range liveStreams {
		ids = append(ids, streamID(i))
	}
	for i := range 100_000 {
		users = append(users, fmt.Sprint("u", i))
	}
	keys := [...]string{"hearts", "viewers", "gifts"}
	var values [liveStreams][len(keys)]int64
	events, random := make([]counter.Event, revisionEvents), rand.New(rand.NewPCG(1, 2))
	return func(revision uint64, timeMs int64) []counter.Event {
		for i := range events {
			stream, key, delta := random.IntN(liveStreams), max(0, random.IntN(6)-3), 1+random.Int64N(5)
			values[stream][key] += delta
			changes[stream]++
			events[i] = counter.Event{
				Revision: revision, TimeMs: timeMs, Kind: counter.Increase, Group: ids[stream], Key: keys[key],
				Value: values[stream][key], Delta: delta, User: users[random.IntN(len(users))],
			}
		}
		return events
	}
}

func (g *generatedHistory) ID() string                    { return g.clusterID }
func (*generatedHistory) AgeTime() time.Time              { return time.Now() }
func (*generatedHistory) OtherMembers() ([]string, bool)  { return nil, true }
func (*generatedHistory) List() (map[string]int64, error) { return nil, nil }
func (*generatedHistory) Remove(string) error             { return errors.ErrUnsupported }

func (*generatedHistory) AskHistory(context.Context, string, []byte) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

func (*generatedHistory) Read(string, int64, int64) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

// Write writes a file once, and links it into the other directories. It syncs the file, because the
// kernel would otherwise write it while the benchmark measures.
func (g *generatedHistory) Write(name string, content []byte) error {
	file, err := os.Create(filepath.Join(g.dirs[0], name))
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	err = errors.Join(err, file.Sync(), file.Close())
	for _, dir := range g.dirs[1:] {
		err = errors.Join(err, os.Link(file.Name(), filepath.Join(dir, name)))
	}
	g.bytes.Add(int64(len(content)))
	return err
}
