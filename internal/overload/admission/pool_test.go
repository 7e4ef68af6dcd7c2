package admission

import (
	"testing"

	"pgregory.net/rapid"
)

// Whatever the lower classes do, they alone cannot cause a refusal within the reserve, and the pool stays
// bounded. Nothing that fits the plain limit is refused.
func TestPoolKeepsItsReserves(t *testing.T) {
	const limit, reserve = 40, 10
	rapid.Check(t, func(t *rapid.T) {
		p := NewPool(limit)
		var held [Classes]int64
		for range 100 {
			class, n := Class(rapid.IntRange(0, int(Classes)-1).Draw(t, "class")), rapid.Int64Range(1, 15).Draw(t, "n")
			if n <= held[class] && rapid.IntRange(0, 2).Draw(t, "action") == 0 {
				p.Release(class, n)
				held[class] -= n
				continue
			}
			total := held[Services] + held[Users] + held[Visitors]
			fromClassUp := total - p.Taken(class) + held[class]
			fits := p.Take(class, n)
			switch {
			case !fits && (total+n <= limit || fromClassUp+n <= reserve):
				t.Fatalf("%v are held, and class %d is refused %d", held, class, n)
			case fits && (total+n > limit+2*reserve || fromClassUp+n > limit || class == Visitors && total+n > limit):
				t.Fatalf("%v are held, and class %d gets %d", held, class, n)
			case fits:
				held[class] += n
			}
		}
	})
}
