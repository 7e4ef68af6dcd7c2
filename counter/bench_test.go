package counter_test

import (
	"testing"

	"tally/counter"
)

// BenchmarkPlainOperation measures what every node does several times for each command of a Redis
// pipeline.
func BenchmarkPlainOperation(b *testing.B) {
	m := counter.Mutation{Operations: []counter.Operation{{Kind: counter.Increase, Group: "group:000000000123", Counters: []counter.Counter{{Key: "likes", Value: 1}}, Inherit: true}}}
	b.Run("Check", func(b *testing.B) {
		for b.Loop() {
			if err := m.Check(); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("Level", func(b *testing.B) {
		for b.Loop() {
			m.Operations[0].Level()
		}
	})
}
