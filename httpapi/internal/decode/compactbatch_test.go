package decode

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"tally/counter"
)

// FuzzCompactBatch checks that the general decoder gives the same result for every body that the
// fast path accepts.
func FuzzCompactBatch(f *testing.F) {
	const (
		operationsMax = 2
		operation     = `{"op":"increase","group":"g","counters":{"a":1,"b":-20}}`
		batch         = `{"operations":[` + operation + `,` + operation + `]}`
	)
	if CompactBatch(batch, operationsMax) == nil {
		f.Fatal("the fast path refuses a compact batch")
	}
	tooMany := "1"
	for i := range counter.GroupCountersMax - 1 {
		tooMany += fmt.Sprintf(`,"k%d":1`, i)
	}
	for old, replacements := range map[string][]string{
		"1":        {"1", "", "-", "-0", "01", "1.0", "1e3", `"1"`, "9223372036854775808", tooMany},
		`"a"`:      {`"b"`, `""`, `"\u0062"`, "\"\xff\"", "\"\n\""},
		"increase": {"delete", "confirm", "raise"},
		"]}":       {"]", ",]}", "]}}", "," + operation + "]}"},
	} {
		for _, replacement := range replacements {
			f.Add(strings.Replace(batch, old, replacement, 1))
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := CompactBatch(text, operationsMax)
		if got == nil {
			return
		}
		var b Body
		b.WriteString(text)
		if want, err := b.BatchBody(operationsMax); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v, %v", got, want, err)
		}
	})
}
