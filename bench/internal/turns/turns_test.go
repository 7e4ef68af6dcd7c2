package turns

import (
	"context"
	"strings"
	"testing"
	"time"

	"tally/internal/launch/load"
)

// TestRatiosAreOfOneRound: the second round is slow for both systems, which does not change the ratio.
func TestRatiosAreOfOneRound(t *testing.T) {
	order := ""
	contender := func(name string, rates ...float64) Contender {
		c := Contender{Name: name, Reference: name == "b", Costs: new(Costs)}
		c.Turn = func(context.Context) (load.Report, error) {
			rate := rates[len(order)/2]
			order += name
			c.Costs.Add("CPU", rate/10)
			return load.Report{PerSecond: rate, Failed: 1, Latency: load.Latency{P50: time.Millisecond, P99: 3 * time.Millisecond}}, nil
		}
		return c
	}
	var out strings.Builder
	err := Compare(t.Context(), &out, "work", 3, []Contender{contender("a", 1000, 100, 1200), contender("b", 500, 50, 480)})
	if err != nil || order != "ababab" {
		t.Fatal(order, err)
	}
	for _, want := range []string{
		"work; ratios to b",
		"CPU a 1000 100 to 1200 1.00 3.00 3 2.00 2.00 to 2.50 1.00 1.00 to 1.00 1.00 100.0",
		"b 480 50 to 500 1.00 3.00 3 1.00 1.00 to 1.00 1.00 1.00 to 1.00 1.00 48.0",
	} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("%q is missing in %s", want, &out)
		}
	}
}
