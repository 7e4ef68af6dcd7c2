package client

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"tally/counter"
)

// FuzzCompactReplies checks that the general decoders agree with the fast paths.
func FuzzCompactReplies(f *testing.F) {
	const (
		batch   = `{"revision":7,"results":[{"group":"g","counters":{"b":1,"a":-2}},{"group":"h","counters":{"a":1}}]}` + "\n"
		reading = `{"group":"g","revision":7,"modRevision":0,"counters":{"a":1,"b":-2}}`
	)
	operations := []counter.Operation{
		{Kind: counter.Increase, Group: "g", Counters: []counter.Counter{{Key: "b"}, {Key: "a"}}},
		{Kind: counter.Set, Group: "h", Counters: []counter.Counter{{Key: "a"}}},
	}
	_, isBatch := compactBatch([]byte(batch), operations)
	if _, isReading := compactReading([]byte(reading), "g"); !isBatch || !isReading {
		f.Fatal("a fast path refuses the reply of a node")
	}
	for old, replacements := range map[string][]string{
		"7":            {"7", "0", "-0", "-7", "07", "7.0", "", "9223372036854775808"},
		`"a"`:          {`"b"`, `"c"`, `""`, `"\u0061"`, "\"\xff\""},
		`"g"`:          {`"h"`},
		`"a":1,"b":-2`: {"", ","},
		"}}":           {"}", "}}}", `},"expires":{"a":"2030-01-01T00:00:00Z"}}`},
	} {
		for _, replacement := range replacements {
			f.Add([]byte(strings.Replace(batch, old, replacement, 1)))
			f.Add([]byte(strings.Replace(reading, old, replacement, 1)))
		}
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if got, ok := compactBatch(body, operations); ok {
			if want, err := decodeAnyBatch(body, operations); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v, %v", got, want, err)
			}
		}
		if got, ok := compactReading(body, "g"); ok {
			if want, err := decodeAnyReading(body, "g", false); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v, %v", got, want, err)
			}
		}
	})
}

// FuzzSharedReply checks that only JSON is split, and that no result makes its decoder panic.
func FuzzSharedReply(f *testing.F) {
	for _, seed := range []string{
		`{"revision":7,"results":[{"revision":7,"replayed":true}, {"error":{"code":"rate_limited","definite":true},"retryAfter":3}]}`,
		`{"results":[1,{"error":7}],"more":[{}]}`, `{"results":[1,2]`, `["results",[1,2]}`, `{"results":[1,2]}}`, `{"results":[1,2,]}`,
		`{"results":[1,2],}`, `{"results":7}`, `{"results"`, ``,
		"{\"results\":[1,2]}\f", "{\"results\":[1,2]\v}", "{\"results\":[1,2]}\u0085",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		results, err := splitResults(bytes.Clone(body), 2)
		if err == nil && (len(results) != 2 || !json.Valid(body)) {
			t.Fatalf("split into %q", results)
		}
		for _, text := range results {
			if !json.Valid(text) {
				t.Errorf("the result %q is not JSON", text)
			}
			if refusal, _, err := (&answer{text: text}).decode(&request{decode: func(*reply) error { return nil }}); err == nil && refusal != nil && refusal.Code == "" {
				t.Errorf("the refusal %q has no code", text)
			}
		}
	})
}
