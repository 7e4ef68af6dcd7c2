package logentry_test

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/logentry"
)

// golden is the encoding of full. It must not change: logs are stored in it.
const golden = "000000000000000b" + "0000000000000007" + "0000000000000102" + "01" + "00000004" + "00000001" + "6c696b65" + "78"

func full() raft.Log {
	return raft.Log{Index: 11, Term: 7, AppendedAt: time.Unix(0, 258), Type: raft.LogNoop, Data: []byte("like"), Extensions: []byte("x")}
}

func TestEntryKeepsItsBytes(t *testing.T) {
	entry := full()
	encoded := logentry.Append(nil, &entry)
	if got := hex.EncodeToString(encoded); got != golden {
		t.Errorf("encoded as\n%s, want\n%s", got, golden)
	}
	got, rest, ok := logentry.Decode(append(encoded, "rest"...))
	if !ok || !reflect.DeepEqual(got, entry) || string(rest) != "rest" {
		t.Errorf("decoded %+v and %q, %v", got, rest, ok)
	}
	_ = append(got.Data, "more"...)
	if string(got.Extensions) != "x" {
		t.Errorf("appending to the data changes the extensions to %q", got.Extensions)
	}
	for n := range encoded {
		if _, _, ok := logentry.Decode(encoded[:n]); ok {
			t.Errorf("%d of %d bytes are decoded", n, len(encoded))
		}
	}
}

// TestEntryHasNoOtherFields fails if a version of the library adds a field, which would be
// lost.
func TestEntryHasNoOtherFields(t *testing.T) {
	entry := reflect.ValueOf(full())
	for i := range entry.NumField() {
		if entry.Field(i).IsZero() {
			t.Errorf("raft.Log.%s is new: add it to the encoding and to full", entry.Type().Field(i).Name)
		}
	}
}

func FuzzDecode(f *testing.F) {
	encoded, _ := hex.DecodeString(golden)
	f.Add(encoded)
	f.Add(logentry.Append(nil, &raft.Log{}))
	f.Fuzz(func(t *testing.T, data []byte) {
		entry, rest, ok := logentry.Decode(data)
		if !ok {
			return
		}
		if again := append(logentry.Append(nil, &entry), rest...); !bytes.Equal(again, data) {
			t.Fatalf("%x was read as %+v, which is encoded as %x", data, entry, again)
		}
	})
}
