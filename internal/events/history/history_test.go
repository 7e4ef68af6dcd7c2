package history

import (
	"errors"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/metrictest"
)

func TestReadAndSeekEverywhere(t *testing.T) {
	n := start(t, Config{}, nil)
	n.apply(1300)
	n.Sync(t.Context())
	n.apply(2000) // these stay in the tail
	for position := uint64(0); position < 2000; position += 1 + position%2*30 {
		events, _, err := n.Read(position, "")
		if err != nil || events[0] != increase(position+1) {
			t.Fatalf("after %d: %v", position, err)
		}
		// Log time has whole milliseconds, so this time lies after the event at position.
		if got, err := n.Seek(time.UnixMilli(startMs + int64(position)).Add(1)); err != nil || got != position {
			t.Fatalf("the time of %d leads to %d: %v", position, got, err)
		}
	}
}

func TestReplayIsSkipped(t *testing.T) {
	files := memoryFiles()
	n := start(t, Config{Files: files}, nil)
	n.apply(1000)
	n.Close(t.Context())
	n = start(t, Config{Files: files}, nil)
	n.restore(400)
	n.apply(1000)
	n.Sync(t.Context())
	onlyFile(t, files)
	n.apply(1100)
	n.mustCheck(t, 0)
}

func TestFilesOfAnotherClusterAreDeleted(t *testing.T) {
	files := memoryFiles()
	n := start(t, Config{Files: files}, nil)
	n.apply(100)
	n.Close(t.Context())
	name, content := onlyFile(t, files)
	if err := files.Write(strings.Replace(name, ".c1", ".c2.tmp", 1), content); err != nil {
		t.Fatal(err)
	}
	n = start(t, Config{Files: files, ClusterID: "c2"}, nil)
	n.restore(100)
	left, _ := files.List()
	if err := n.check(t, 0); !errors.Is(err, counter.PositionTooOld) || len(left) > 0 {
		t.Errorf("%v, with the files %v", err, left)
	}
}

// The other member's file has several chunks, and reaches beyond what this node has applied.
func TestFetchedFileOverlapsTheTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := start(t, Config{}, nil)
		other.apply(60_000)
		n := start(t, Config{BytesMax: 2 << 20}, other)
		n.restore(30_000)
		n.apply(30_010)
		if !n.Copying() {
			t.Error("the node is not copying")
		}
		time.Sleep(3 * fetchInterval)
		if n.Copying() {
			t.Error("the node is still copying")
		}
		if _, content := onlyFile(t, n.config.Files); len(content) <= chunkBytesMax {
			t.Fatalf("the file has only %d bytes", len(content))
		}
		n.apply(61_000)
		n.Sync(t.Context())
		n.mustCheck(t, 0)
	})
}

func TestMemberThatIsBehindMayFillAGap(t *testing.T) {
	other := start(t, Config{}, nil)
	other.apply(10)
	n := start(t, Config{}, other)
	n.restore(100)
	if err := n.check(t, 50); !errors.Is(err, counter.Overloaded) {
		t.Errorf("while the other can still apply the log: %v", err)
	}
	other.restore(100)
	if err := n.check(t, 50); !errors.Is(err, counter.PositionTooOld) {
		t.Errorf("after the other has installed a snapshot: %v", err)
	}
}

func TestBytesMax(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bytesMax = 100_000
		other, registry := start(t, Config{BytesMax: 3 * bytesMax}, nil), prometheus.NewRegistry()
		other.apply(30_000)
		n := start(t, Config{BytesMax: bytesMax, Registerer: registry}, other)
		for at := uint64(1000); at <= 30_000; at += 1000 {
			n.apply(at)
			n.Sync(t.Context())
		}
		time.Sleep(3*fetchInterval + writeInterval/2) // the fetcher must not bring back what was deleted
		got := metrictest.All(t, registry)
		oldest := n.oldest().to
		if size := got["tally_history_bytes"]; size > bytesMax || size < 0.7*bytesMax || got["tally_history_problems_total disk_full"] != 0 ||
			got["tally_history_problems_total size_limit"] == 0 ||
			got["tally_history_oldest_timestamp_seconds"] != float64(startMs+oldest[revision])/1000 {
			t.Errorf("the history begins at %v, with the metrics %v", oldest, got)
		}
		n.mustCheck(t, oldest[revision])
		n.mustCheck(t, oldest[revision]-1) // from the other member
	})
}

func TestMemoryIsBoundedWhileTheDiskFails(t *testing.T) {
	disk := memdisk.New()
	disk.Inject(memdisk.OpWriteHistory, memdisk.Fault{Err: syscall.EIO})
	n := start(t, Config{Files: disk.Open().History}, nil)
	large := counter.Event{Kind: counter.Set, Group: strings.Repeat("g", segmentBytesMax)}
	for large.Revision < unwrittenBytesMax/segmentBytesMax+3 {
		large.Revision++
		n.publish(large.Revision, large)
	}
	if size := n.oldest().newerBytes; size > unwrittenBytesMax || size < unwrittenBytesMax-2*segmentBytesMax {
		t.Errorf("%d bytes wait", size)
	}
	if _, _, err := n.Read(0, ""); !errors.Is(err, counter.PositionTooOld) {
		t.Error(err)
	}
}

func TestEveryFlippedBitIsNoticed(t *testing.T) {
	n := start(t, Config{}, nil)
	n.apply(blockEventsMax + 3)
	n.Sync(t.Context())
	_, content := onlyFile(t, n.config.Files)
	s := n.segments[0]
	for at := range content {
		bit := byte(1) << (at % 8)
		content[at] ^= bit
		if s.verify(content) == nil || s.verify(content[:at]) == nil {
			t.Fatalf("a flipped bit or an end at byte %d is accepted", at)
		}
		content[at] ^= bit
	}
	if err := s.verify(content); err != nil {
		t.Error(err)
	}
}

func TestBytesPerEvent(t *testing.T) {
	const events = 20_000
	n := start(t, Config{}, nil)
	n.apply(events)
	n.Sync(t.Context())
	if size := n.oldest().newerBytes; size > 20*events {
		t.Errorf("%d events take %d bytes", events, size)
	}
}

func TestReadersWhileFilesChange(t *testing.T) {
	n := start(t, Config{}, nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for at := uint64(100); at <= 5000; at += 100 {
			n.apply(at)
			n.Sync(t.Context())
		}
	}()
	random := rand.New(rand.NewPCG(1, 2))
	for position := uint64(0); position < 5000; {
		events, upTo, err := n.Read(position, "")
		if err != nil || uint64(len(events)) != upTo-position {
			t.Fatalf("%d events from %d to %d: %v", len(events), position, upTo, err)
		}
		if position = upTo; position > 0 {
			if _, _, err := n.Read(random.Uint64N(position), "room:1"); err != nil {
				t.Fatal(err)
			}
		}
	}
	<-done
}

// corruptBlock flips a bit in the second of four blocks, which are the node's only file.
func corruptBlock(t *testing.T, n *node) {
	t.Helper()
	n.apply(4 * blockEventsMax)
	n.Sync(t.Context())
	name, content := onlyFile(t, n.config.Files)
	content[len(content)*3/8] ^= 1
	if err := n.config.Files.Write(name, content); err != nil {
		t.Fatal(err)
	}
}

// checkLostBlock checks that only the block of corruptBlock is lost.
func checkLostBlock(t *testing.T, n *node) {
	t.Helper()
	if _, _, err := n.Read(blockEventsMax, ""); !errors.Is(err, counter.PositionTooOld) || !strings.Contains(err.Error(), "cursor=1024;") {
		t.Errorf("in the corrupt block: %v", err)
	}
	if events, _, err := n.Read(0, ""); err != nil || len(events) != blockEventsMax {
		t.Errorf("%d events before the corrupt block: %v", len(events), err)
	}
	n.mustCheck(t, 2*blockEventsMax)
}

func TestIntactBlocksOfACorruptFileAreKept(t *testing.T) {
	n := start(t, Config{}, nil)
	corruptBlock(t, n)
	checkLostBlock(t, n)
	if sizes, _ := n.config.Files.List(); len(sizes) != 2 {
		t.Errorf("the files are %v", sizes)
	}
	restarted := start(t, Config{Files: n.config.Files}, nil)
	restarted.restore(n.applied.Load())
	checkLostBlock(t, restarted)
}

// No watcher reads the other member's file, so only the fetch can find the corruption.
func TestFetchOfACorruptFileEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other, registry := start(t, Config{}, nil), prometheus.NewRegistry()
		corruptBlock(t, other)
		n := start(t, Config{Registerer: registry}, other)
		n.restore(other.applied.Load())
		time.Sleep(3*fetchInterval + writeInterval/2)
		checkLostBlock(t, n)
		if got := metrictest.All(t, registry); got["tally_history_fetching"] != 0 || got["tally_history_gaps"] != 1 {
			t.Errorf("the metrics are %v", got)
		}
	})
}

func TestFileIsKeptAfterAPassingReadError(t *testing.T) {
	disk := memdisk.New()
	n := start(t, Config{Files: disk.Open().History}, nil)
	n.apply(2 * blockEventsMax)
	n.Sync(t.Context())
	disk.Inject(memdisk.OpReadHistory, memdisk.Fault{Err: syscall.EIO, Times: 1})
	n.mustCheck(t, 0)
	onlyFile(t, n.config.Files)
}

func TestFetchStopsAtAFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other, disk := start(t, Config{}, nil), memdisk.New()
		for at := uint64(10); at <= 100; at += 10 {
			other.apply(at)
			other.Sync(t.Context())
		}
		disk.Inject(memdisk.OpWriteHistory, memdisk.Fault{Err: syscall.EACCES})
		n := start(t, Config{Files: disk.Open().History}, other)
		n.restore(100)
		time.Sleep(fetchInterval * 3 / 2)
		if writes := disk.Calls(memdisk.OpWriteHistory); writes != 1 {
			t.Errorf("one round has downloaded %d files", writes)
		}
		if n.Copying() {
			t.Error("the node would not become ready")
		}
		disk.Heal()
		time.Sleep(fetchInterval)
		if start := n.oldest().to; start[revision] != 0 {
			t.Errorf("the history begins at %v", start)
		}
		n.mustCheck(t, 0)
	})
}

func TestCloseDoesNotWaitForAHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memdisk.New()
		disk.Inject(memdisk.OpWriteHistory, memdisk.Fault{Hang: true})
		defer time.AfterFunc(time.Hour, func() { disk.Heal() }).Stop()
		defer disk.Heal()
		n, began := start(t, Config{Files: disk.Open().History}, nil), time.Now()
		n.apply(10)
		if n.Close(t.Context()); time.Since(began) != syncTimeout {
			t.Errorf("Close took %v", time.Since(began))
		}
	})
}
