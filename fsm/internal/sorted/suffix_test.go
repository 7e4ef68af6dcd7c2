package sorted

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"tally/internal/testkit/need"
)

func TestSeekSuffixSkipsNoKeyWithTheSuffix(t *testing.T) {
	for seed := range uint64(need.ByTier(6, 60)) {
		r := rand.New(rand.NewPCG(seed, 1))
		letters := 2 + int(seed%3)*10
		text := func(length int) (text []byte) {
			for range length {
				text = append(text, 'a'+byte(r.IntN(letters)))
			}
			return text
		}
		var m Map
		for range r.IntN(20_000) {
			long := bytes.Repeat([]byte("k"), r.IntN(2)*int(seed%2)*200) // needs a long header
			m.Put(append(long, text(1+r.IntN(16))...), text(r.IntN(4)))
		}
		for range 100 {
			start, suffix := text(r.IntN(6)), text(1+r.IntN(8))
			var want []byte
			got := m.SeekSuffix(start, suffix)
			for key := range m.From(start) {
				if bytes.Equal(key, got) || bytes.HasSuffix(key, suffix) {
					want = key
					break
				}
			}
			if !bytes.Equal(got, want) {
				t.Fatalf("seed %d: from %q with the suffix %q: got %q, want %q", seed, start, suffix, got, want)
			}
		}
	}
}
