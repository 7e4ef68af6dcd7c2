package archive

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
	"tally/internal/backup/objstore"
)

// golden is a series of version 1 at cluster level 5. Never change its files: users have such
// archives. The entries 3 to 6 each add a like.
const golden = "testdata/version1"

const goldenTimeMs = 1893506520000 // 2030-01-01T14:02:00Z

func goldenEntries() (entries []raft.Log) {
	add := func(c fsm.Command) {
		index := uint64(len(entries) + 1)
		c.TimeMs = goldenTimeMs + int64(index)*1000
		entries = append(entries, raft.Log{Index: index, Term: 2, Type: raft.LogCommand, Data: c.Append(nil)})
	}
	entries = append(entries, raft.Log{Index: 1, Term: 2, Type: raft.LogNoop})
	add(fsm.Command{Type: fsm.TypeTerm, ClusterID: "0123456789abcdef0123456789abcdef", Level: 5})
	for range 4 {
		add(fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{Operations: []counter.Operation{
			{Kind: counter.Increase, Group: "post", Counters: []counter.Counter{{Key: "likes", Value: 1}}},
		}}})
	}
	return entries
}

// encodeSeries returns the files of a base after entry 2, and of log objects with the other entries.
// The first of these has no state hash. The second has hash, or the right one for "".
func encodeSeries(t testing.TB, entries []raft.Log, hash string) map[string][]byte {
	encoder, err := newEncoder(nil)
	if err != nil {
		t.Fatal(err)
	}
	files, machine := map[string][]byte{}, fsm.NewMachine(fsm.Config{})
	var raw []byte
	for i := range entries {
		entry := &entries[i]
		machine.Apply(entry)
		raw = appendEntry(raw, entry)
		o := object{kind: kindLog, first: entry.Index - 1, last: entry.Index, timeMs: machine.TimeMs(), mark: markOf(entry)}
		switch entry.Index {
		case 2:
			var base bytes.Buffer
			if err := encodeBase(&base, machine.Backup); err != nil {
				t.Fatal(err)
			}
			o.kind, o.first = kindBase, o.last
			files[o.name()], raw = base.Bytes(), nil
		case 4:
			files[o.name()], raw = encodeLog(encoder, raw, ""), nil
		case 6:
			if hash == "" {
				hash = machine.StateHash().Hash
			}
			files[o.name()] = encodeLog(encoder, raw, hash)
		}
	}
	return files
}

func storeOf(t testing.TB, files map[string][]byte) Store {
	dir := t.TempDir()
	for name, data := range files {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return openDirectory(t, dir)
}

func contentOf(t *testing.T, data []byte) []byte {
	decoder, err := decompress(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(decoder)
	if err := errors.Join(err, decoder.Close()); err != nil {
		t.Fatal(err)
	}
	return content
}

func TestGoldenSeriesIsRestored(t *testing.T) {
	for revision := uint64(3); revision <= 6; revision++ {
		state, err := Read(t.Context(), openDirectory(t, golden), Until{Revision: revision}, nil)
		if err != nil {
			t.Fatal(err)
		}
		machine := fsm.NewMachine(fsm.Config{})
		if err := machine.Restore(state.Backup()); err != nil {
			t.Fatal(err)
		}
		if got := machine.Read("post", nil).Counters; !slices.Equal(got, []counter.Counter{{Key: "likes", Value: int64(revision - 2)}}) {
			t.Errorf("revision %d has %v", revision, got)
		}
	}
}

// The compressed bytes may change with the library. The names and the contents must not.
func TestGoldenSeriesIsWritten(t *testing.T) {
	for name, data := range encodeSeries(t, goldenEntries(), "") {
		want, err := os.ReadFile(filepath.Join(golden, name))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(contentOf(t, data), contentOf(t, want)) {
			t.Errorf("%s has another content", name)
		}
	}
}

// A wrong hash shows even if the target is in an earlier object, which has none.
func TestStateHashIsVerified(t *testing.T) {
	store := storeOf(t, encodeSeries(t, goldenEntries(), "00000000000000aa"))
	for _, until := range []Until{{}, {Revision: 3}, {Revision: 5}} {
		if _, err := Read(t.Context(), store, until, nil); err == nil || !strings.Contains(err.Error(), "but the cluster had 00000000000000aa") {
			t.Errorf("until %+v: %v", until, err)
		}
	}
}

func TestNewerVersionIsNoCorruption(t *testing.T) {
	for name := range encodeSeries(t, goldenEntries(), "") {
		files := encodeSeries(t, goldenEntries(), "")
		files[name][headerBytes-1]++
		if _, err := Read(t.Context(), storeOf(t, files), Until{}, nil); !errors.Is(err, errVersion) || strings.Contains(err.Error(), "corrupt") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// An object is downloaded and deleted by the name that it prints, so no other spelling may be accepted.
func TestOnlyExactNamesAreParsed(t *testing.T) {
	for _, want := range []object{
		{kind: kindLog, first: 3, last: 70, timeMs: goldenTimeMs + 123, mark: 0xfedcba9876543210},
		{kind: kindIdle, first: 70, last: 70, timeMs: goldenTimeMs},
	} {
		name := want.name()
		if got, rest, ok := parseName(name + ".1.tmp"); got != want || rest != ".1.tmp" || !ok {
			t.Errorf("%s: got %+v, %q, %t", name, got, rest, ok)
		}
		for i := range name {
			for _, other := range []string{"", "9", "00", "f", "F", "x", "#", "+", "-", ","} {
				text := name[:i] + other + name[i+1:]
				if o, rest, ok := parseName(text); ok && o.name()+rest != text {
					t.Errorf("%s was read as %s", text, o.name())
				}
			}
		}
	}
}

// FuzzObject decodes any name and content. It also compresses the content, so that the fuzzer need
// not find a checksum.
func FuzzObject(f *testing.F) {
	for name, data := range encodeSeries(f, goldenEntries(), "") {
		f.Add(name, data)
	}
	entry := goldenEntries()[2]
	f.Add(object{kind: kindLog, first: 3, last: 3, mark: markOf(&entry)}.name(), append(appendEntry(nil, &entry), make([]byte, hashBytes)...))
	encoder, err := newEncoder(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		if c := decodeClaim(7, data); c.number != 7 {
			t.Errorf("got the claim %+v", c)
		}
		s := newSeries("", []objstore.File{{Name: name}})
		for _, o := range slices.Concat(s.bases, s.logs) {
			for _, encoded := range [][]byte{data, encoder.EncodeAll(data, appendHeader(nil))} {
				content, err := decodeLog(o, encoded)
				if err == nil && (uint64(len(content.entries)) != o.last-o.first+1 || content.entries[0].Index != o.first) {
					t.Errorf("%s has %d entries from %d on", name, len(content.entries), content.entries[0].Index)
				}
			}
		}
	})
}

func openDirectory(t testing.TB, dir string) Store {
	t.Helper()
	store, err := objstore.Open(dir, objstore.Access{})
	if err != nil {
		t.Fatal(err)
	}
	return store
}
