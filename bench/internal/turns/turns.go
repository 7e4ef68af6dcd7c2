// Package turns measures systems in turns (A B A B), and prints their medians. Each round gives a
// ratio, so other load that slows a whole round does not change the comparison.
package turns

import (
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"tally/internal/launch/load"
)

// Contender is one of the systems being compared.
type Contender struct {
	Name string
	// Turn takes one measurement.
	Turn func(ctx context.Context) (load.Report, error)
	// Reference makes the ratios refer to this contender instead of the first. The last one counts.
	Reference bool
	// Costs has further columns, which Turn fills. All contenders must have the same, or nil.
	Costs *Costs
}

// Costs has figures such as CPU time, for each turn.
type Costs struct {
	titles []string
	values map[string][]float64
}

// Add records one turn's value of a column.
func (c *Costs) Add(title string, value float64) {
	if c.values == nil {
		c.values = map[string][]float64{}
	}
	if c.values[title] == nil {
		c.titles = append(c.titles, title)
	}
	c.values[title] = append(c.values[title], value)
}

// Compare measures the contenders and prints a table.
func Compare(ctx context.Context, out io.Writer, title string, rounds int, contenders []Contender) error {
	rows := make([]row, len(contenders))
	reference := 0
	for range rounds {
		for i, c := range contenders {
			report, err := c.Turn(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", c.Name, err)
			}
			rows[i].add(report)
			if c.Reference {
				reference = i
			}
		}
	}
	fmt.Fprintf(out, "\n%s; ratios to %s\n", title, contenders[reference].Name)
	return printTable(out, contenders, rows, rows[reference])
}

// row has the figures of a contender, by round.
type row struct {
	perSecond, p50, p99 []float64
	failed              uint64
}

func (r *row) add(report load.Report) {
	r.perSecond = append(r.perSecond, report.PerSecond)
	r.p50 = append(r.p50, Milliseconds(report.Latency.P50))
	r.p99 = append(r.p99, Milliseconds(report.Latency.P99))
	r.failed += report.Failed + report.NotSent
}

func printTable(out io.Writer, contenders []Contender, rows []row, reference row) error {
	var costs []string
	if !slices.ContainsFunc(contenders, func(c Contender) bool { return c.Costs == nil }) {
		costs = contenders[0].Costs.titles
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "  system\tper second\trange\tp50 ms\tp99 ms\tfailed\trate ratio\trange\tp50 ratio\trange\tp99 ratio")
	for _, title := range costs {
		fmt.Fprint(table, "\t", title)
	}
	for i, r := range rows {
		fmt.Fprintf(table, "\n  %s\t%s\t%.2f\t%.2f\t%d\t%s\t%s\t%.2f", contenders[i].Name,
			Spread(0, r.perSecond), Median(r.p50), Median(r.p99), r.failed,
			Spread(2, Ratios(r.perSecond, reference.perSecond)),
			Spread(2, Ratios(r.p50, reference.p50)),
			Median(Ratios(r.p99, reference.p99)))
		for _, title := range costs {
			fmt.Fprintf(table, "\t%.1f", Median(contenders[i].Costs.values[title]))
		}
	}
	fmt.Fprintln(table)
	return table.Flush()
}
