package decode

import (
	"encoding/json"
	"slices"
	"testing"

	"tally/counter"
	"tally/internal/state/query"
)

// FuzzQueryBody: a body is refused as the client's mistake, or has parts that the state machine can read.
func FuzzQueryBody(f *testing.F) {
	f.Add(`{"user":"ann","reads":[{"group":"a"},{"group":"b","keys":["n"]},{"group":"c","present":"n","ttl":"5s"}]}`)
	f.Add(`{"reads":[{"group":"a","contributors":"n","users":["b","a","b"]},{"ranking":"r","limit":5,"order":"asc","around":"g"}]}`)
	f.Add(`{"reads":[{"ranking":"r","groups":[]},{"ranking":"r","limit":-1}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		var b Body
		b.WriteString(text)
		parts, err := b.QueryBody(3)
		if err != nil {
			if status := err.Code.Info().Status; status < 400 || status > 499 {
				t.Fatalf("got %v", err)
			}
			return
		}
		var plain struct{ Reads []any }
		if json.Unmarshal([]byte(text), &plain) != nil || len(plain.Reads) != len(parts) || len(parts) < 1 || len(parts) > 3 {
			t.Fatalf("got %+v", parts)
		}
		for _, p := range parts {
			ranks := p.Kind == query.Contributors || p.Kind == query.Ranking
			if ranks && p.Names == nil && p.Page.Check() != nil || !ranks && p.Entries() != 0 || p.Entries() > counter.RankEntriesMax ||
				len(slices.Compact(slices.Sorted(slices.Values(p.Names)))) != len(p.Names) {
				t.Fatalf("got %+v", p)
			}
		}
	})
}
