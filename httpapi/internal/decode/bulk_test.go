package decode

import (
	"reflect"
	"strings"
	"testing"
)

// FuzzCompactBulk checks that the general decoder gives the same result for every body that the fast
// path accepts, and that each change has operations or an error.
func FuzzCompactBulk(f *testing.F) {
	const (
		changesMax, operationsMax = 3, 2

		operation = `{"op":"increase","group":"g","counters":{"a":1,"b":-20}}`
		change    = `{"idempotencyKey":"k","operations":[` + operation + `,` + operation + `]}`
		bulk      = `{"changes":[` + change + `,` + change + `]}`
	)
	if compactBulk(bulk, changesMax, operationsMax) == nil {
		f.Fatal("the fast path refuses a compact bulk")
	}
	for old, replacements := range map[string][]string{
		`"k"`:     {`"k"`, `""`, `" k"`, `"\u0062"`, "\"\xff\"", `7`, `"` + strings.Repeat("k", 129) + `"`},
		`"a"`:     {`"b"`},
		operation: {"", "7", operation + "," + operation},
		change:    {"", "null", "{}", change + "," + change, change + "," + change + "," + change},
		"]}]}":    {"]}]", "]},]}", "]}]}}", `]}],"changes":[]}`},
	} {
		for _, replacement := range replacements {
			f.Add(strings.Replace(bulk, old, replacement, 1))
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		var b Body
		b.WriteString(text)
		want, err := b.anyBulk(changesMax, operationsMax)
		for _, change := range want {
			if change.Err == nil && change.Mutation.Operations == nil {
				t.Errorf("got %+v", change)
			}
		}
		if got := compactBulk(text, changesMax, operationsMax); got != nil && (err != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("got %+v, want %+v, %v", got, want, err)
		}
	})
}
