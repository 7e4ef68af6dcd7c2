package fsm

import (
	"errors"
	"reflect"
	"testing"

	"tally/counter"
)

// FuzzReplay decodes anything as the stored result of a request. Accepted results must encode to
// the same bytes.
func FuzzReplay(f *testing.F) {
	by := func(key string, value int64) []counter.Counter { return []counter.Counter{{Key: key, Value: value}} }
	m := counter.Mutation{Batch: true, Operations: []counter.Operation{
		{Kind: counter.Set, Group: "g", Counters: by("a", 1)},
		{Kind: counter.Increase, Group: "g", Counters: append(by("a", 2), by("b", -3)...)},
		{Kind: counter.Delete, Group: "g", Keys: []string{"a", "b", "c", "d", "e", "f", "g", "h", "i"}},
		{Kind: counter.Delete, Group: "h", All: true, Condition: counter.Condition{Checked: true}},
		{Kind: counter.Decrease, Group: "i", Counters: by("a", 1), Bounds: counter.Bounds{HasMin: true, Clamp: true}},
		{Kind: counter.Confirm, Group: "i", Hold: "h"},
	}}
	for _, result := range []string{"", "\x06\x05\x01\x01\x14\x00\x02\x01", "\x06\x05\x01\x02\x00\x00\x00\x00", "\x06\x05\x01\x00\x15\x00\x02\x01", "\x06\x05\x01\x00\xff\xff\x03"} {
		f.Add([]byte(result), false, false)
		f.Add([]byte(result+"\x00\x05\x00\x07"), false, true)
	}
	for _, result := range []string{"\x01\x01\x01\x0c", "\x02\x00\x00\x00", "\x03\x03\x00\x0c", "\x03\x04\x00\x0c", "\x04\x00\x00\x00", "\x01\x02\x00\x00", "\x01\x01\x02\x00", "\x05\x05\x00\x00"} {
		f.Add([]byte(result), true, false)
		f.Add([]byte(result+"\x07"), true, true)
	}
	for code := range refusalCodes {
		for operation := range m.Operations {
			f.Add([]byte{byte(code), byte(operation), 0, 0}, true, false)
		}
	}
	f.Fuzz(func(t *testing.T, result []byte, refused, expires bool) {
		e := entry{revision: 7, refused: refused, expires: expires, result: result}
		applied := e.replay(&m)
		if applied.Err != nil && errors.Is(applied.Err, counter.Internal) {
			return
		}
		if (applied.Err != nil) != refused || !applied.replayed() {
			t.Fatalf("replay = %+v, %+v", applied.Result, applied.Err)
		}
		if refused {
			r := newReader(string(result))
			refusal := r.refusal(&m)
			if expires {
				refusal.expiresMs = int64(r.Uvarint())
			}
			if again := (&entry{revision: 7, refused: true, expires: refusal.expiresMs != 0, result: refusal.append(nil)}).replay(&m); !reflect.DeepEqual(again, applied) {
				t.Fatalf("%x: packed again it says %+v, was %+v", result, again.Err, applied.Err)
			}
			return
		}
		again, expire := appendExpiries(appendOutcomes(nil, &m, applied.Result.Outcomes), applied.Result.Outcomes)
		if expire == expires && string(again) != string(result) {
			t.Fatalf("%x is packed again as %x", result, again)
		}
	})
}

// TestUnreadableResult checks that a damaged result gives an error and no made-up answer.
func TestUnreadableResult(t *testing.T) {
	m := counter.Mutation{Operations: []counter.Operation{{Kind: counter.Increase, Group: "g", Counters: []counter.Counter{{Key: "a", Value: 1}}}}}
	for name, e := range map[string]entry{
		"a value too few":     {},
		"a value too many":    {result: []byte{2, 2}},
		"an unknown refusal":  {refused: true, result: []byte{99, 0, 0, 0}},
		"another operation":   {refused: true, result: []byte{1, 1, 0, 0}},
		"another counter":     {refused: true, result: []byte{1, 0, 1, 0}},
		"a missing hold":      {refused: true, result: []byte{5, 0, 0, 0}},
		"no expiry":           {refused: true, expires: true, result: []byte{4, 0, 0, 0}},
		"half a refusal":      {refused: true, result: []byte{1, 0}},
		"more than a refusal": {refused: true, result: []byte{1, 0, 0, 0, 0}},
	} {
		e.revision = 7
		if err := e.replay(&m).Err; err == nil || !errors.Is(err, counter.Internal) || err.Definite() || err.Revision != 7 {
			t.Errorf("%s: %+v", name, err)
		}
	}
}

func TestEveryKindHasAFamily(t *testing.T) {
	for _, info := range counter.AllKinds() {
		if int(info.Kind) >= len(families) {
			t.Fatalf("%s has no row in families", info.Word)
		}
		f := families[info.Kind]
		if f.apply == nil || f.explain == nil || (f.appendResult == nil) != info.Guards || (f.readResult == nil) != info.Guards {
			t.Errorf("%s: the row in families is %+v; only guards store no result", info.Word, f)
		}
	}
}
