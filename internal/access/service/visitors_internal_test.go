package service

import (
	"net/netip"
	"testing"
	"time"
)

// TestAddressLimitIsBounded: a flood of addresses neither fills the memory, nor locks out new
// addresses, nor frees one that keeps trying.
func TestAddressLimitIsBounded(t *testing.T) {
	limit := addressLimit{max: 1, window: time.Hour, detail: "%d"}
	greedy := &Caller{Address: netip.MustParseAddr("192.0.2.1")}
	for i := range 2 * addressesMax {
		if err := limit.take(&Caller{Address: netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})}); err != nil {
			t.Fatalf("address %d: %v", i, err)
		}
		if i%1000 == 0 && (limit.take(greedy) == nil) != (i == 0) {
			t.Fatalf("after %d addresses, the greedy one has the wrong verdict", i)
		}
		if size := len(limit.young) + len(limit.old); size > addressesMax {
			t.Fatalf("%d addresses are in memory", size)
		}
	}
}
