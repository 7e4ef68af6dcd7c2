package identity

import (
	"crypto/sha256"
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"
)

// The cache has a maximum size and keeps tokens that are in use.
func TestCacheIsBounded(t *testing.T) {
	sum := func(i int) (s [sha256.Size]byte) {
		binary.BigEndian.PutUint64(s[:], uint64(i))
		return s
	}
	var c cache
	for i := range 3 * cacheTokensMax {
		c.put(sum(i), Principal{User: "ann"})
		if p, ok := c.get(sum(0)); !ok || p.User != "ann" {
			t.Fatalf("a token that is in use is forgotten after %d others", i)
		}
		if n := len(c.young) + len(c.old); n > cacheTokensMax {
			t.Fatalf("%d tokens are remembered, at most %d may be", n, cacheTokensMax)
		}
	}
	if _, ok := c.get(sum(1)); ok {
		t.Fatal("a token that nobody uses is remembered for ever")
	}
}

func TestIdleCacheKeepsNoName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cache
		for range 2 {
			c.put([sha256.Size]byte{}, Principal{User: "ann"})
			time.Sleep(cacheAgeMax + time.Second)
			if p, ok := c.get([sha256.Size]byte{}); ok {
				t.Fatalf("the cache has kept %s", p.User)
			}
		}
	})
}

// forgetTokens empties the cache, so that benchmarks verify every signature.
func (v *Verifier) forgetTokens() { v.verified = cache{} }
