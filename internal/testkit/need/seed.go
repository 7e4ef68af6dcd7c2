package need

import (
	"cmp"
	"os"
	"strconv"
	"testing"
)

// Seeds returns consecutive seeds. The first is 0, or the number in TEST_SEED, which
// "scripts/test.sh long" sets.
func Seeds(t testing.TB, count int) []uint64 {
	t.Helper()
	first, err := strconv.ParseUint(cmp.Or(os.Getenv("TEST_SEED"), "0"), 10, 64)
	if err != nil {
		t.Fatalf("TEST_SEED must be a number: %v", err)
	}
	seeds := make([]uint64, count)
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}
