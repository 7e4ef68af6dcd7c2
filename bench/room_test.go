package main

import (
	"os/exec"
	"strings"
	"testing"

	"tally/bench/internal/proc"
	"tally/internal/testkit/need"
)

func TestLikesIn(t *testing.T) {
	const (
		reset = `{"type":"reset","counters":{"gifts":1,"likes":20}}`
		likes = `{"key":"likes","value":21},{"key":"likes","value":22}`
		gift  = `{"key":"gifts","value":99}`
	)
	for message, want := range map[string]int64{
		`{"changed":{"0":{"counters":{"gifts":1,"likes":7}}}}`: 7,
		`{"events":[` + reset + `]}`:                           20,
		`{"events":[` + reset + `,` + likes + `]}`:             22,
		`{"events":[` + likes + `,` + gift + `]}`:              22,
		`{"events":[` + gift + `]}`:                            0,
	} {
		if got, isReset := likesIn([]byte(message)); got != want || isReset != strings.Contains(message, reset) {
			t.Errorf("%s: %d, %t", message, got, isReset)
		}
	}
}

// TestSmallRooms checks that the totals reach all screens. The other goals depend on the machine.
func TestSmallRooms(t *testing.T) {
	need.Program(t, "haproxy")
	if len(proc.Cores()) < 2 {
		need.Missing(t, "a room needs Linux and two cores")
	}
	works := []string{"watch", "poll-haproxy", "presence"}
	bench := exec.CommandContext(t.Context(), "go", "-C", "..", "run", "./bench", "room",
		"--work", strings.Join(works, ","), "--viewers", "30", "--time", "1s", "--program", need.Tally(t))
	output, err := bench.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	for _, work := range works {
		_, rest, found := strings.Cut(string(output), "\n"+work+" ")
		row, _, _ := strings.Cut(rest, "\n")
		if !found || strings.Contains(row, "screens") || strings.Contains(rest, `"forbidden"`) {
			t.Errorf("%s has failed:\n%s", work, output)
		}
	}
}
