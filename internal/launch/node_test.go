package launch

import (
	"errors"
	"runtime"
	"slices"
	"testing"
)

// TestNodesHaveDifferentPorts: the free ports are chosen from a range that includes the given ones.
func TestNodesHaveDifferentPorts(t *testing.T) {
	for port := 10_000; ; port += 100 {
		all, _, err := addresses(3, port, port)
		if errors.Is(err, ErrPortInUse) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(all)
		if len(all) != 9 || len(slices.Compact(slices.Clone(all))) != 9 {
			t.Errorf("the addresses are %v", all)
		}
		return
	}
}

// TestFoundPortsAreReserved: two searches from the same port find different ports, although nothing
// listens on those of the first.
func TestFoundPortsAreReserved(t *testing.T) {
	first, reserved, err := addresses(3, 0, 10_000)
	if err != nil {
		t.Fatal(err)
	}
	second, _, err := addresses(3, 0, 10_000)
	if err != nil {
		t.Fatal(err)
	}
	runtime.KeepAlive(reserved)
	if slices.ContainsFunc(second, func(address string) bool { return slices.Contains(first, address) }) {
		t.Errorf("the searches found %v and %v", first, second)
	}
}
