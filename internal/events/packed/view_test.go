package packed

import (
	"testing"

	"tally/counter"
	"tally/internal/encoding/wire"
)

// FuzzView checks that a View decodes the same as Next, and that its copies outlast the bytes.
func FuzzView(f *testing.F) {
	var data []byte
	before := new(counter.Event)
	for _, e := range []counter.Event{
		{Revision: 1, TimeMs: 5, Kind: counter.Once, Group: "g", ID: "id", User: "ann"},
		{Revision: 1, TimeMs: 5, Kind: counter.Decrease, Group: "g", Key: "a", Value: -2, Delta: 2, Hold: "h", User: "ann"},
		{Revision: 2, TimeMs: 9, Kind: counter.Confirm, Group: "g", Key: "a", Value: -2, Amount: -2, Hold: "h"},
		{Revision: 3, TimeMs: 9, Kind: counter.Increase, Group: "other", Key: "b", Value: 1, Delta: 1, Contributor: "bob"},
		{Revision: 4, TimeMs: 12, Kind: counter.Delete, Group: "other", Key: "b", Expired: true},
		{Revision: 5, TimeMs: 12, Kind: counter.Set, Group: "other", Key: "b", Value: 3, HasPrevious: true, Previous: -7},
		{Revision: 6, TimeMs: 12, Kind: counter.Increase, Group: "other", Key: "b", Value: 4, Delta: 1, Contributor: "bob", HasContribution: true, Contribution: 1},
	} {
		data, before = Append(data, &e, before), &e
	}
	f.Add(data)
	f.Add(data[:len(data)-1])
	f.Fuzz(func(t *testing.T, data []byte) {
		texts, bytes := wire.Reader[string]{Data: string(data)}, wire.Reader[[]byte]{Data: []byte(string(data))}
		var e, want counter.Event
		var v, kept View
		for texts.Remaining() > 0 {
			group := e.Group
			Next(&texts, &e)
			otherGroup := v.Next(&bytes)
			want = e
			want.ID, want.Amount = "", 0
			if v.Event() != want || texts.At != bytes.At || (texts.Err == nil) != (bytes.Err == nil) || e.Group != group && !otherGroup {
				t.Fatalf("got %+v at %d (%v), want %+v at %d (%v)", v.Event(), bytes.At, bytes.Err, want, texts.At, texts.Err)
			}
			v.CopyTo(&kept)
		}
		if clear(bytes.Data); kept.Event() != want {
			t.Errorf("the copy is %+v, want %+v", kept.Event(), want)
		}
	})
}
