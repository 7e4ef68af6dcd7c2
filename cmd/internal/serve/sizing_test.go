package serve

import (
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"tally/server"
)

const (
	planningPage   = "docs/operating/planning.md"
	tuningPage     = "docs/operating/tuning.md"
	benchmarksPage = "docs/reference/benchmarks.md"
	alertRules     = "deploy/prometheus/alerts.yaml"

	mebibyte = 1 << 20
	gibibyte = 1 << 30
)

// figureIn returns the number that a file has in place of the phrase's "%".
func figureIn(t *testing.T, file, phrase string) float64 {
	t.Helper()
	text, err := os.ReadFile("../../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	pattern := strings.Replace(regexp.QuoteMeta(phrase), "%", `(\w[\w.,]*)`, 1)
	match := regexp.MustCompile(pattern).FindStringSubmatch(strings.Join(strings.Fields(string(text)), " "))
	if match == nil {
		t.Fatalf("%s does not say %q", file, phrase)
	}
	digits := strings.NewReplacer(",", "", "three", "3", "four", "4", "five", "5")
	figure, err := strconv.ParseFloat(digits.Replace(strings.ToLower(match[1])), 64)
	if err != nil {
		t.Fatalf("%s, %q: %v", file, phrase, err)
	}
	return figure
}

func TestPlannedMemoryRaisesNoAlert(t *testing.T) {
	shareMax := figureIn(t, alertRules, "(tally_cluster_state_max_bytes > 0)) > %")
	byRule := func(state float64) float64 {
		factor := figureIn(t, tuningPage, "Give a container over % times")
		return factor*state + figureIn(t, tuningPage, "expect, plus % MiB")*mebibyte
	}
	largest := figureIn(t, tuningPage, "Above % MiB of state") * mebibyte
	defaults := settings{Node: server.Default()}

	for name, plan := range map[string]struct{ state, container float64 }{
		"the rule, for a small state":     {10 * mebibyte, byRule(10 * mebibyte)},
		"the rule, for its largest state": {largest, byRule(largest)},
		"the rule's example": {
			figureIn(t, tuningPage, "a state of % MiB needs") * mebibyte,
			figureIn(t, tuningPage, "MiB needs % GiB") * gibibyte,
		},
		"the first machine": {
			figureIn(t, planningPage, "million take % MB") * 1e6,
			figureIn(t, planningPage, "a container of % GiB") * gibibyte,
		},
	} {
		limit := defaults.stateBytesMax(uint64(plan.container), hclog.NewNullLogger())
		if share := plan.state / float64(limit); share > shareMax {
			t.Errorf("%s: the state takes %.2f of its limit, want at most %v", name, share, shareMax)
		}
	}
}

func TestPlannedMachineFollowsFromDefaults(t *testing.T) {
	defaults := server.Default()
	groups := figureIn(t, planningPage, "% million take") * 1e6
	groupBytes := figureIn(t, benchmarksPage, "| a group with one counter | % |")

	snapshots := figureIn(t, "storage/snapshotfiles.go", "snapshotsRetained = %") + 1 // one is being written
	logs := figureIn(t, tuningPage, "or % times while a follower")
	reserves := figureIn(t, alertRules, "% * tally_cluster_disk_reserve_bytes")
	snapshotBytes := groups * figureIn(t, planningPage, "% to a snapshot")
	diskBytes := snapshots*snapshotBytes + logs*float64(defaults.LogBytesMax) + reserves*float64(defaults.DiskReserveBytes)

	rate := figureIn(t, planningPage, "For % changes per second")
	cores := rate * figureIn(t, benchmarksPage, "% µs of CPU time for a change") / 1e6

	for phrase, want := range map[string]float64{
		"adds [% bytes]":                 groupBytes,
		"million take % MB":              groups * groupBytes / 1e6,
		"Allow % snapshots":              snapshots,
		"[% times](tuning.md#log":        logs,
		"% times `--disk-reserve-bytes`": reserves,
		"`--log-bytes-max` (% MiB)":      float64(defaults.LogBytesMax) / mebibyte,
		"`--disk-reserve-bytes` (% MiB)": float64(defaults.DiskReserveBytes) / mebibyte,
		"`--history-bytes-max` (% GiB)":  float64(defaults.HistoryBytesMax) / gibibyte,
		"% GiB of disk":                  math.Ceil(diskBytes / gibibyte),
		"[% cores]":                      math.Ceil(cores),
	} {
		if got := figureIn(t, planningPage, phrase); got != want {
			t.Errorf("%s has %v in %q, want %v", planningPage, got, phrase, want)
		}
	}
}
