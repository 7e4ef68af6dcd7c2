package opjson_test

import (
	"reflect"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/encoding/opjson"
)

// examples have every field that callers can send, in the order in which it is written.
var examples = []string{
	`{"op":"decrease","group":"g","counters":{"b":2,"a\"":-1},"min":0,"max":9,"clamp":true,"ttl":"1m0s","hold":"h","existing":true}`,
	`{"op":"contribute","group":"g","counters":{"a":1},"user":"ann","ttlIfNone":"2027-01-01T00:00:00.000Z","exclusive":["a","b"]}`,
	`{"op":"set","group":"g","counters":{"a":1},"keep":"lowest"}`,
	`{"op":"contribute","group":"g","counters":{"a":1},"user":"ann","tiebreak":1000}`,
	`{"op":"delete","group":"g","keys":["a"]}`,
	`{"op":"delete","group":"g","all":true}`,
	`{"op":"once","group":"g","id":"payment-17","ttl":"72h0m0s"}`,
	`{"op":"require","group":"g","counters":{"closed":0},"modRevision":0}`,
	`{"op":"require","group":"g","all":true,"user":"ann","min":0,"max":0}`,
	`{"op":"confirm","group":"g","hold":"h"}`,
	`{"op":"confirm","group":"g","counters":{"a":0},"hold":"h"}`,
}

func TestEveryOptionIsReadAndWritten(t *testing.T) {
	seen := map[string]bool{"Inherit": true, "Whole": true, "ContributionMax": true} // JSON has none of them
	for _, text := range examples {
		o, err := new(opjson.Decoder).OperationOf([]byte(text))
		if got := string(opjson.AppendOperation(nil, &o)); err != nil || got != text {
			t.Errorf("%s is written as %s, error %v", text, got, err)
		}
		for field, value := range reflect.ValueOf(o).Fields() {
			seen[field.Name] = seen[field.Name] || !value.IsZero()
		}
	}
	for name, found := range seen {
		if !found {
			t.Errorf("no example has the field Operation.%s", name)
		}
	}
	for _, name := range counter.Kind(0).Options() {
		if !strings.Contains(strings.Join(examples, ""), `"`+name+`":`) {
			t.Errorf("no example has the option %q", name)
		}
	}
}

func TestUnknownFieldListsTheOptionsOfTheKind(t *testing.T) {
	var d opjson.Decoder
	d.WriteString(`{"counters":{"a":1},"unheard":1}`)
	const want = `unknown field "unheard"; use one of "counters", "ttl", "ttlIfNone", "existing", "min", "max", "clamp", "hold"`
	if err := d.Change(&counter.Operation{Kind: counter.Increase}); err == nil || err.Detail != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestTiebreakHasALimit(t *testing.T) {
	for number, valid := range map[string]bool{"-1": false, "0": true, "1000": true, "1001": false} {
		o, err := new(opjson.Decoder).OperationOf([]byte(`{"op":"contribute","group":"g","user":"ann","counters":{"a":1},"tiebreak":` + number + "}"))
		if refusal := (&counter.Mutation{Operations: []counter.Operation{o}}).Check(); err != nil || (refusal == nil) != valid {
			t.Errorf("%s: got %v, %v", number, err, refusal)
		}
	}
}

// FuzzOperation checks that the server reads what a client writes for a valid operation.
func FuzzOperation(f *testing.F) {
	for _, text := range examples {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		o, err := new(opjson.Decoder).OperationOf(text)
		if err != nil || (&counter.Mutation{Operations: []counter.Operation{o}}).Check() != nil {
			return
		}
		if len(o.Keys)+len(o.Exclusive) == 0 {
			o.Keys, o.Exclusive = nil, nil // empty lists are not written
		}
		if again, err := new(opjson.Decoder).OperationOf(opjson.AppendOperation(nil, &o)); err != nil || !reflect.DeepEqual(again, o) {
			t.Errorf("%s is read as %+v, and again as %+v, %v", text, o, again, err)
		}
	})
}
