package groups

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"tally/internal/encoding/wire"
)

// TestTableAgainstAMap has few different tags, so that groups collide, also across the end.
func TestTableAgainstAMap(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var got table
	want := map[string]Group{}
	shapes := []*shape{{number: 0}, {number: 1}}
	for step := range 30_000 {
		number := r.Uint32N(300)
		id, tag := fmt.Sprint(number), ^(number%40*(1<<32/40))|1
		if g := got.get(tag, id, shapes); g != want[id] {
			t.Fatalf("step %d: group %s is %v, want %v", step, id, g, want[id])
		}
		if r.IntN(10) < step/1000%10 { // the table grows and shrinks
			g := Group{shape: shapes[step%2], record: fmt.Sprint(string(wire.AppendText(nil, id)), strings.Repeat("x", r.IntN(50)), step)}
			got.put(tag, g)
			want[id] = g
		} else {
			delete(want, id)
			got.delete(tag, id)
		}
		got.trim()
		if most := 2 * recordsCapacity(len(want), 60*len(want)); got.records.Cap() > most {
			t.Fatalf("step %d: %d groups have %d bytes, want at most %d", step, len(want), got.records.Cap(), most)
		}
		if got.count != len(want) || step%100 == 0 && len(got.appendAll(nil, shapes)) != len(want) || len(got.slots) > 3*len(want)+3 {
			t.Fatalf("step %d: %d groups in %d slots, want %d groups", step, got.count, len(got.slots), len(want))
		}
	}
}
