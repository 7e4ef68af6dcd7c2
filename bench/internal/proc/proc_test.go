package proc

import (
	"slices"
	"testing"
)

func TestStat(t *testing.T) {
	const stat = "7 (a) b) S 1 7 7 0 -1 4194304 90 0 0 0 120 35 8 9 20 0 1\n"
	got := []int{statField(stat, statParent), statField(stat, statUser), statField(stat, statSystem), statField("", statUser)}
	if want := []int{1, 120, 35, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCores(t *testing.T) {
	for status, want := range map[string][]int{"Name:\ta\nCpus_allowed_list:\t0-2,5\nOther:\t7\n": {0, 1, 2, 5}, "": nil} {
		if got := parseCores(statusField(status, "Cpus_allowed_list")); !slices.Equal(got, want) {
			t.Errorf("%q: %v, want %v", status, got, want)
		}
	}
}
