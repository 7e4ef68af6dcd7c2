package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"tally/internal/load"
)

// contender is one of the systems being compared. Its turn function takes one measurement.
type contender struct {
	name string
	turn func(ctx context.Context) (load.Report, error)
}

const (
	warmup = 500 * time.Millisecond
	drain  = 5 * time.Second
)

// load sends requests for one turn: in a closed loop if the rate is 0, otherwise in an open loop.
func (b *bench) load(ctx context.Context, workers int, rate float64, send sender) (load.Report, error) {
	report, err := load.Run(ctx, load.Config{
		Workers: workers, Rate: rate, Warmup: warmup, Duration: b.duration, Drain: drain,
		Call: send, Classify: error.Error,
	})
	switch {
	case err != nil:
		return report, err
	case report.Interrupted:
		return report, ctx.Err()
	case report.Acknowledged == 0:
		return report, fmt.Errorf("no request succeeded: %v", report.Failures)
	}
	return report, nil
}

// compare measures the contenders in turns and prints a table.
func (b *bench) compare(ctx context.Context, title string, contenders []contender) error {
	turns := make([][]load.Report, len(contenders))
	for range b.rounds {
		for i, c := range contenders {
			report, err := c.turn(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			turns[i] = append(turns[i], report)
		}
	}
	fmt.Printf("\n%s\n", title)
	return printTurns(os.Stdout, contenders, turns)
}

// printTurns prints medians and ranges. The ratio is the throughput relative to the first contender
// in the same round. So other load that slows a whole round does not change it.
func printTurns(out io.Writer, contenders []contender, turns [][]load.Report) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "  system\tper second\trange\tp50 ms\tp99 ms\tfailed\tratio\trange")
	for i, c := range contenders {
		var perSecond, p50, p99, ratio []float64
		failed := uint64(0)
		for round, r := range turns[i] {
			perSecond = append(perSecond, r.PerSecond)
			p50 = append(p50, milliseconds(r.Latency.P50))
			p99 = append(p99, milliseconds(r.Latency.P99))
			ratio = append(ratio, r.PerSecond/turns[0][round].PerSecond)
			failed += r.Failed + r.NotSent
		}
		_, _ = fmt.Fprintf(table, "  %s\t%.0f\t%.0f to %.0f\t%.2f\t%.2f\t%d\t%.2f\t%.2f to %.2f\n", c.name,
			median(perSecond), slices.Min(perSecond), slices.Max(perSecond), median(p50), median(p99), failed,
			median(ratio), slices.Min(ratio), slices.Max(ratio))
	}
	return table.Flush()
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
