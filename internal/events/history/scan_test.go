package history

import (
	"slices"
	"testing"

	"tally/internal/encoding/wire"
	"tally/internal/events/packed"
)

// scan calls Scan until it visits no block, compares the events, and returns the position reached.
func (n *node) scan(t *testing.T, position uint64) uint64 {
	t.Helper()
	for {
		from, bytes := position, 0
		n.Scan(from, func(b packed.Block) {
			if bytes >= scanBytes {
				t.Errorf("a scan continues after %d bytes", bytes)
			}
			bytes += len(b.Events)
			var e packed.View
			for r := (wire.Reader[[]byte]{Data: b.Events}); r.Remaining() > 0; {
				if e.Next(&r); e.Revision > from {
					if position++; e.Event() != increase(position) {
						t.Fatalf("got %+v, want %+v", e.Event(), increase(position))
					}
				}
			}
			if b.Revision != position || b.TimeMs != increase(position).TimeMs {
				t.Fatalf("the block up to %d ends at revision %d and time %d", position, b.Revision, b.TimeMs)
			}
		})
		if position == from {
			return position
		}
	}
}

func TestScanReadsFilesAndMemory(t *testing.T) {
	const inFiles, all = 40 * blockEventsMax, 80*blockEventsMax + 7
	n := start(t, Config{}, nil)
	n.apply(inFiles)
	n.Sync(t.Context())
	n.apply(all)
	for _, position := range []uint64{0, blockEventsMax + 1, inFiles - 1, inFiles, all - 1, all} {
		if got := n.scan(t, position); got != all {
			t.Errorf("a scan from %d ends at %d, want %d", position, got, all)
		}
	}
}

func TestScanStopsAtACorruptBlock(t *testing.T) {
	files := memoryFiles()
	n := start(t, Config{Files: files}, nil)
	n.apply(3 * blockEventsMax)
	n.Sync(t.Context())
	name, content := onlyFile(t, files)
	content = slices.Clone(content)
	content[len(content)/2]++
	if err := files.Write(name, content); err != nil {
		t.Fatal(err)
	}
	if got := n.scan(t, 0); got != blockEventsMax {
		t.Fatalf("the scan ends at %d, want %d", got, blockEventsMax)
	}
	if err := n.check(t, blockEventsMax); err == nil { // Read finds the gap
		t.Fatal("the corrupt block was read")
	}
	if got, want := n.CompleteSince(), increase(2*blockEventsMax+1).TimeMs; got != want {
		t.Errorf("the history is complete since %d, want %d", got, want)
	}
}
