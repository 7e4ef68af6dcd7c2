package history

import (
	"encoding/hex"
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"tally/counter"
)

const goldenName = "00000000000000000006-00000000000000000009-1760000000006-1760000000009.c1"

// goldenEvents have every field and every flag that the format has below cluster level 10.
func goldenEvents() []counter.Event {
	return []counter.Event{
		{Revision: 7, Kind: counter.Delete, Expired: true, Group: "room", Key: "old", TimeMs: startMs + 7},
		{Revision: 7, Kind: counter.Increase, Group: "room", Key: "likes", Value: 3, Delta: 2, User: "ada", Contributor: "ada", TimeMs: startMs + 7},
		{Revision: 7, Kind: counter.Set, Group: "hall", Key: "likes", Value: math.MinInt64, User: "ada", TimeMs: startMs + 7},
		{Revision: 9, Kind: counter.Decrease, Group: "hall", Key: "seats", Value: 8, Delta: 2, Hold: "h1", TimeMs: startMs + 9},
		{Revision: 9, Kind: counter.Confirm, Group: "hall", Key: "seats", Value: 8, Amount: -2, Hold: "h1", TimeMs: startMs + 9},
	}
}

// goldenEventsOfLevel10 have previous values and contributions, each followed by an event without one.
func goldenEventsOfLevel10() []counter.Event {
	return []counter.Event{
		{Revision: 7, Kind: counter.Delete, Expired: true, Group: "room", Key: "old", HasPrevious: true, Previous: 12099, TimeMs: startMs + 7},
		{Revision: 7, Kind: counter.Increase, Group: "room", Key: "likes", Value: 9, Delta: 2, Contributor: "ada", HasContribution: true, Contribution: 5, TimeMs: startMs + 7},
		{Revision: 7, Kind: counter.Set, Group: "hall", Key: "likes", Value: math.MaxInt64, HasPrevious: true, Previous: math.MinInt64, TimeMs: startMs + 7},
		{Revision: 9, Kind: counter.Set, Group: "hall", Key: "new", Value: 3, HasPrevious: true, TimeMs: startMs + 9},
		{Revision: 9, Kind: counter.Decrease, Group: "room", Key: "likes", Value: 4, Delta: 5, Contributor: "ada", HasContribution: true, TimeMs: startMs + 9},
		{Revision: 9, Kind: counter.Increase, Group: "room", Key: "likes", Value: 5, Delta: 1, TimeMs: startMs + 9},
	}
}

func golden(t testing.TB, name string) []byte {
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	content, err := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// The bytes of a new file are not compared, because the compression may improve.
func TestGoldenFile(t *testing.T) {
	t.Run("level 1", func(t *testing.T) { testGoldenFile(t, "history-v1.hex", goldenEvents()) })
	t.Run("level 10", func(t *testing.T) { testGoldenFile(t, "history-v10.hex", goldenEventsOfLevel10()) })
}

func testGoldenFile(t *testing.T, file string, want []counter.Event) {
	written := start(t, Config{}, nil)
	written.restore(6)
	written.publish(7, want[:3]...)
	written.publish(9, want[3:]...)
	written.Sync(t.Context())
	name, content := onlyFile(t, written.config.Files)
	if name != goldenName {
		t.Errorf("the name is %s", name)
	}
	for _, content := range [][]byte{golden(t, file), content} {
		files := memoryFiles()
		if err := files.Write(goldenName, content); err != nil {
			t.Fatal(err)
		}
		n := start(t, Config{Files: files}, nil)
		n.restore(6)
		if events, upTo, err := n.Read(6, ""); err != nil || upTo != 9 || !slices.Equal(events, want) {
			t.Errorf("up to %d: %+v, %v", upTo, events, err)
		}
	}
}

// FuzzHistoryFile reads a file, and a file with right checksums whose block has arbitrary bytes.
func FuzzHistoryFile(f *testing.F) {
	f.Add(golden(f, "history-v1.hex"))
	f.Add(golden(f, "history-v10.hex"))
	f.Add([]byte("\x1b\x01g\x01k\x02\x07\x02\x06\x02"))
	n := start(f, Config{}, nil)
	n.restore(9)
	f.Fuzz(func(t *testing.T, data []byte) {
		s := &segment{from: mark{6, startMs + 6}, to: mark{9, startMs + 9}}
		s.blocks = []block{{s.to, data}}
		for _, content := range [][]byte{data, s.encode(n.encoder)} {
			if err := n.store(s, content); err != nil {
				t.Fatal(err)
			}
			stored := n.segments[0]
			intact := stored.verify(content) == nil
			if _, upTo, err := n.Read(6, ""); err == nil && (upTo <= 6 || upTo > 9 || upTo == 9 && !intact) {
				t.Errorf("read up to %d; the file is intact: %v", upTo, intact)
			}
			n.remove(stored)
		}
	})
}

func FuzzHistoryQuestion(f *testing.F) {
	for _, seed := range []string{`{"axis":0,"position":5,"offset":0}`, `{"position":5,"offset":1,"bytes":4294967295}`, `{"axis":1,"position":1760000000005}`, `{"axis":2}`, `{"offset":-1}`} {
		f.Add([]byte(seed))
	}
	n := start(f, Config{}, nil)
	n.apply(10)
	f.Fuzz(func(t *testing.T, request []byte) {
		var a answer
		if err := json.Unmarshal(n.Answer(request), &a); err != nil || int64(len(a.Chunk)) > a.Size {
			t.Errorf("%+v: %v", a, err)
		}
	})
}
