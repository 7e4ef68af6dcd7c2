package migrate

import (
	"bytes"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
)

func restore(state *snapshot) error {
	return fsm.NewMachine(fsm.Config{}).Restore(io.NopCloser(bytes.NewReader(state.encode(1))))
}

func TestInferResult(t *testing.T) {
	for name, c := range map[string]struct{ old, want string }{
		"nothing":            {"", ""},
		"an empty group":     {"\x00", "\x00"},
		"one list":           {"\x02\x05likes\x05views", "\x02"},
		"one even list":      {"\x02\x02hp\x02xp", "\x02"},
		"two lists":          {"\x01\x01a\x00\x01\x02ü", "\x01\x00\x01"},
		"between values":     {"\xca\x04\x01\x01x\x08", "\xca\x04\x01\x08"},
		"values like a list": {"\x04\x02\x02hp\x02xp", "\x04\x02\x02hp\x02xp"},
		"end of a varint":    {"\x80\x01\x02hp", "\x80\x01\x02hp"},
		"keys out of order":  {"\x02\x03ccc\x03aaa", "\x02\x03ccc\x03aaa"},
	} {
		if got := inferResult([]byte(c.old)); string(got) != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// TestLogDecides converts a result whose values look like a list of keys. Only its own request in
// the log tells them apart; another one at that index does not count.
func TestLogDecides(t *testing.T) {
	entry := func(group string) *raft.Log {
		o := counter.Operation{Kind: counter.Decrease, Group: group, Counters: []counter.Counter{{Key: "a", Value: 1}, {Key: "b", Value: 1}, {Key: "c", Value: 49}}}
		c := fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{IdempotencyKey: "k", Operations: []counter.Operation{o}}}
		return &raft.Log{Index: 1, Term: 1, Data: c.Append(nil)}
	}
	machine, backup := fsm.NewMachine(fsm.Config{}), new(bytes.Buffer)
	machine.Apply(entry("own"))
	must(t, machine.Backup(backup))
	state, err := decodeSnapshot(backup.Bytes(), 1)
	must(t, err)
	for group, want := range map[string]string{"own": "\x01\x01a", "other": "\x01"} {
		log := raft.NewInmemStore()
		must(t, log.StoreLog(entry(group)))
		if got := convertRequest(state.requests[0], log)[resultAt:]; string(got) != want {
			t.Errorf("with the %s request: got %q, want %q", group, got, want)
		}
	}

	// The wrong choice must not make the retry count, or give it a wrong result.
	state.requests[0] = convertRequest(state.requests[0], raft.NewInmemStore())
	must(t, machine.Restore(io.NopCloser(bytes.NewReader(state.encode(1)))))
	retry := entry("own")
	retry.Index++
	if got, _ := describe(machine.Apply(retry).(*fsm.Applied)); got != string(counter.Internal) || machine.Read("own", nil).ModRevision != 1 {
		t.Errorf("the retry gets %s, and leaves %+v", got, machine.Read("own", nil))
	}
}

func FuzzOldSnapshot(f *testing.F) {
	seed := goldenState(f)
	f.Add(seed[:len(seed)-sha256.Size])
	f.Fuzz(func(t *testing.T, content []byte) {
		sum := sha256.Sum256(content)
		state, err := decodeSnapshot(slices.Concat(content, sum[:]), oldFormat)
		if err != nil {
			return
		}
		again, err := decodeSnapshot(state.encode(1), 1)
		if err != nil || again.hash(oldFormat) != state.hash(oldFormat) {
			t.Errorf("the converted snapshot has another state: %v", err)
		}
	})
}

func FuzzOldResult(f *testing.F) {
	operations := []counter.Operation{
		{Kind: counter.Increase, Counters: make([]counter.Counter, 1)},
		{Kind: counter.Delete, All: true},
		{Kind: counter.Delete, Keys: make([]string, 9)},
	}
	f.Add([]byte("\xca\x04\x02\x01a\x02ü\x81\x01"))
	f.Fuzz(func(t *testing.T, old []byte) {
		if result, ok := convertResult(old, operations); ok && (len(result) > len(old) || !bytes.HasSuffix(old, result[len(result)-2:])) {
			t.Errorf("converted to %q", result)
		}
		if result := inferResult(old); len(result) > len(old) || len(old) > 0 && result[0] != old[0] {
			t.Errorf("inferred %q", result)
		}
	})
}

// FuzzOldEntry reads a directory whose last log entry is arbitrary.
func FuzzOldEntry(f *testing.F) {
	for _, entry := range goldenLines(f, "entries.hex") {
		f.Add(entry)
	}
	dir := layout{snapshot: true, first: 11}.write(f)
	identity, err := readIdentity(dir)
	must(f, err)
	f.Fuzz(func(t *testing.T, entry []byte) {
		writeBolt(t, filepath.Join(dir, "log.bolt"), identity.Incarnation, goldenEntries, [][]byte{entry})
		wantLastEntry(t, dir, goldenEntries)
	})
}

// FuzzOldSegment overwrites a part of the last segment.
func FuzzOldSegment(f *testing.F) {
	dir := layout{wal: true, first: 1}.write(f)
	path := match(f, dir, "log.wal/*.wal")
	whole, err := os.ReadFile(path)
	must(f, err)
	f.Add(uint16(32), []byte{0})
	f.Fuzz(func(t *testing.T, at uint16, patch []byte) {
		data := slices.Clone(whole)
		copy(data[int(at)%2048:], patch[:min(len(patch), 8)])
		must(t, os.WriteFile(path, data, 0o600))
		wantLastEntry(t, dir, goldenEntries-2) // damage to the end of one batch can make the next one seem torn
	})
}

// wantLastEntry checks that a directory is refused, or read at least up to an entry.
func wantLastEntry(t *testing.T, dir string, index uint64) {
	t.Helper()
	if d, err := readDirectory(dir); err == nil && d.survivor.LastIndex < index {
		t.Errorf("the log ends at %d", d.survivor.LastIndex)
	}
}
