package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/replication/storage"
)

func diskFiles(b *testing.B, dir string) storage.Files {
	store, err := storage.Open(storage.Config{Dir: dir, NodeID: "n1", Fatal: func(err error) { b.Error(err) }})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = store.Close() })
	return store.History
}

// onDisk returns a node with real files of so many events.
func onDisk(b *testing.B, events uint64) *node {
	n := start(b, Config{Files: diskFiles(b, b.TempDir())}, nil)
	n.apply(events)
	n.Sync(b.Context())
	return n
}

// BenchmarkPublish measures single increases, and reports their bytes on disk.
func BenchmarkPublish(b *testing.B) {
	n, events := onDisk(b, 0), make([]counter.Event, 1<<16)
	for i := range events {
		events[i] = increase(uint64(i))
	}
	at := uint64(0)
	for b.Loop() {
		at++
		one := events[at%uint64(len(events)):][:1]
		one[0].Revision, one[0].TimeMs = at, startMs+int64(at)
		n.publish(at, one...)
	}
	n.Sync(b.Context())
	b.ReportMetric(float64(n.oldest().newerBytes)/float64(at-n.oldest().to[revision]), "diskB/event")
}

func BenchmarkCatchUp(b *testing.B) {
	const events = 200_000
	n := onDisk(b, events)
	for name, prefix := range map[string]string{"all": "", "rare": "room:9999"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				for position := uint64(0); position < events; {
					var err error
					if _, position, err = n.Read(position, prefix); err != nil {
						b.Fatal(err)
					}
				}
			}
			b.ReportMetric(float64(b.N)*events/b.Elapsed().Seconds(), "events/s")
		})
	}
}

func BenchmarkSeek(b *testing.B) {
	for _, events := range []uint64{200_000, 2_000_000} {
		b.Run(fmt.Sprint(events), func(b *testing.B) {
			n := onDisk(b, events)
			for b.Loop() {
				if _, _, err := n.Read(rand.N(events), ""); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// fullOnDisk returns the files of a history of the default size limit. Only the oldest has events. The
// others have its size, but are sparse.
func fullOnDisk(b *testing.B) storage.Files {
	const events, bytesMax = 50_000, 10 << 30
	name, content := onlyFile(b, onDisk(b, events).config.Files)
	dir := b.TempDir()
	files := diskFiles(b, dir)
	err := files.Write(name, content)
	for i := uint64(1); i < bytesMax/uint64(len(content)) && err == nil; i++ {
		from, to := i*events, (i+1)*events
		s := segment{from: mark{from, startMs + from}, to: mark{to, startMs + to}}
		path := filepath.Join(dir, "history", s.name("c1"))
		err = errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, int64(len(content))))
	}
	if err != nil {
		b.Fatal(err)
	}
	return files
}

// BenchmarkFull measures the work that grows with the number of files. Run it with -benchtime 1x.
func BenchmarkFull(b *testing.B) {
	measure := func(name string, work func()) {
		began := time.Now()
		work()
		b.ReportMetric(time.Since(began).Seconds()*1000, "ms/"+name)
	}
	for b.Loop() {
		files := fullOnDisk(b)
		var n *node
		measure("start", func() { n = start(b, Config{Files: files}, nil) })
		measure("first-page", func() {
			if events, _, err := n.Read(0, ""); err != nil || len(events) == 0 {
				b.Fatalf("got %d events, %v", len(events), err)
			}
		})
		segments := slices.Clone(n.segments)
		b.ReportMetric(float64(len(segments)), "files")
		measure("expire-one", func() { n.trim(segments[:1], 0) })
		measure("expire-all", func() { n.trim(segments[1:], 0) })
	}
}
