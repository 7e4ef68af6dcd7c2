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
	sizingPage     = "docs/operating/sizing.md"
	benchmarksPage = "docs/reference/benchmarks.md"
	alertRules     = "deploy/prometheus/alerts.yaml"

	gibibyte = 1 << 30
)

func textOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile("../../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// table maps the first cell of each row of a Markdown table to the row's other cells.
type table map[string][]string

var linkText = regexp.MustCompile(`\[([^]]*)]\([^)]*\)`)

// tableIn returns the table whose first column has this title. Links are reduced to their text.
func tableIn(t *testing.T, page, title string) table {
	t.Helper()
	_, rest, found := strings.Cut(textOf(t, page), "\n\n| "+title+" |")
	if !found {
		t.Fatalf("%s has no table that begins with the column %q", page, title)
	}
	body, _, _ := strings.Cut(linkText.ReplaceAllString(rest, "$1"), "\n\n")
	rows := table{}
	for _, line := range strings.Split(strings.TrimSpace(body), "\n")[2:] {
		cells := strings.Split(strings.Trim(line, "| "), "|")
		rows[strings.TrimSpace(cells[0])] = cells[1:]
	}
	return rows
}

// figure returns the quantity in a row. Column 0 is the one after the row's name.
func (rows table) figure(t *testing.T, row string, column int) float64 {
	t.Helper()
	if column >= len(rows[row]) {
		t.Fatalf("the table has no row %q with %d columns: %v", row, column+2, rows)
	}
	return quantity(t, rows[row][column])
}

// quantity converts a cell such as "2.5 GiB" to bytes, seconds or a plain number.
func quantity(t *testing.T, cell string) float64 {
	t.Helper()
	number, unit, _ := strings.Cut(strings.TrimSpace(cell), " ")
	factor, known := map[string]float64{"": 1, "bytes": 1, "MB": 1e6, "MiB": 1 << 20, "GiB": gibibyte, "µs": 1e-6}[unit]
	value, err := strconv.ParseFloat(strings.ReplaceAll(number, ",", ""), 64)
	if err != nil || !known {
		t.Fatalf("%q is not a number with a known unit", cell)
	}
	return value * factor
}

// constantIn returns the number that a source file has in place of the expression's "%".
func constantIn(t *testing.T, file, expression string) float64 {
	t.Helper()
	match := regexp.MustCompile(strings.Replace(regexp.QuoteMeta(expression), "%", `([\d.]+)`, 1)).FindStringSubmatch(textOf(t, file))
	if match == nil {
		t.Fatalf("%s does not contain %q", file, expression)
	}
	return quantity(t, match[1])
}

func TestPlannedMemoryRaisesNoAlert(t *testing.T) {
	shareMax := constantIn(t, alertRules, "(tally_cluster_state_max_bytes > 0)) > %")
	example := tableIn(t, sizingPage, "quantity")
	containers := tableIn(t, sizingPage, "expected state")
	containers[example["size of the state"][0]] = example["container memory"]

	defaults := settings{Node: server.Default()}
	for state := range containers {
		limit := defaults.stateBytesMax(uint64(containers.figure(t, state, 0)), hclog.NewNullLogger())
		if share := quantity(t, state) / float64(limit); share > shareMax {
			t.Errorf("a state of %s uses %.2f of its limit, want at most %v", state, share, shareMax)
		}
	}
}

func TestPlannedMachineFollowsFromDefaults(t *testing.T) {
	const defaultSize, factor = 1, 2 // columns of the table of disk space
	defaults := server.Default()
	example, disk := tableIn(t, sizingPage, "quantity"), tableIn(t, sizingPage, "purpose")

	groups := example.figure(t, "groups", 0)
	groupBytes := tableIn(t, benchmarksPage, "entry").figure(t, "a group with one counter", 0)
	writeSeconds := tableIn(t, benchmarksPage, "how a write is sent").figure(t, "in its own request", 0)

	snapshots := constantIn(t, "internal/replication/storage/snapshotfiles.go", "snapshotsRetained = %") + 1 // one is being written
	logs := tableIn(t, sizingPage, "situation").figure(t, "while a follower receives a snapshot", 0)
	reserves := constantIn(t, alertRules, "% * tally_cluster_disk_reserve_bytes")
	snapshotBytes := groups * example.figure(t, "snapshot size per group", 0)
	diskBytes := snapshots*snapshotBytes + logs*float64(defaults.LogBytesMax) + reserves*float64(defaults.DiskReserveBytes) +
		float64(defaults.HistoryBytesMax)

	for _, c := range []struct {
		table  table
		row    string
		column int
		want   float64
	}{
		{example, "memory per group", 0, groupBytes},
		{example, "size of the state", 0, groups * groupBytes},
		{example, "disk space", 0, math.Ceil(diskBytes/gibibyte) * gibibyte},
		{example, "cores", 0, math.Ceil(example.figure(t, "writes per second", 0) * writeSeconds)},
		{disk, "snapshots", factor, snapshots},
		{disk, "log", factor, logs},
		{disk, "free space", factor, reserves},
		{disk, "log", defaultSize, float64(defaults.LogBytesMax)},
		{disk, "free space", defaultSize, float64(defaults.DiskReserveBytes)},
		{disk, "history", defaultSize, float64(defaults.HistoryBytesMax)},
	} {
		if got := c.table.figure(t, c.row, c.column); got != c.want {
			t.Errorf("%s has %v in the row %q, want %v", sizingPage, got, c.row, c.want)
		}
	}
}
