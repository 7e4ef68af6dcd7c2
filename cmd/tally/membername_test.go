package main

import (
	"testing"

	"tally/counter"
)

func TestMemberNamed(t *testing.T) {
	members := []counter.Member{
		{ID: "n1-5f3a9c1e"}, {ID: "n2-00000000"}, {ID: "n2"}, {ID: "n3-aaaaaaaa"}, {ID: "n3-bbbbbbbb"},
		{ID: "tally-0-0123abcd"}, {ID: "n4-frankfurt"},
	}
	for name, want := range map[string]string{
		"n1":          "n1-5f3a9c1e",
		"n1-5f3a9c1e": "n1-5f3a9c1e",
		"n2":          "n2", // an ID comes before a name
		"n3":          "",   // two members have this name
		"tally-0":     "tally-0-0123abcd",
		"tally":       "",
		"n4":          "",
		"":            "",
	} {
		if got, found := memberNamed(members, name); got.ID != want || found != (want != "") {
			t.Errorf("%q: got %q and %v, want %q", name, got.ID, found, want)
		}
	}
}
