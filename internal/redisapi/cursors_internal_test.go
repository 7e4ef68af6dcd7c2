package redisapi

import "testing"

func TestScansOfOneCallerEvictOnlyItsOwnCursors(t *testing.T) {
	var s scans
	own, foreign := s.add("acme", "a"), s.add("globex", "g")
	for range 3 * scansMax {
		s.add("acme", "a")
	}
	if key, found := s.find(foreign); !found || key != "g" {
		t.Errorf("the other caller's cursor has the key %q; found: %t", key, found)
	}
	if _, found := s.find(own); found {
		t.Error("the caller's own old cursor is still known")
	}
}

func TestCursorsAreBounded(t *testing.T) {
	var s scans
	for i := range 5 * scansMax {
		s.add(string(rune('a'+i%7)), "key")
	}
	if len(s.positions) != 2*scansMax {
		t.Errorf("%d cursors are known, want %d", len(s.positions), 2*scansMax)
	}
}
