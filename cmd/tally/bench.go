package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/counter"
	"tally/internal/launch/load"
)

type benchFlags struct {
	work        string
	rate        float64
	concurrency int
	duration    time.Duration
	warmup      time.Duration
	groups      int
	prefix      string
	batch       int
	keep        bool
	plot        string
}

func (p *program) benchCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "bench",
		Short: "Measure the throughput and latency of a cluster",
		Long: `Send requests to the cluster and print throughput and latencies.

Without --rate it measures the maximum throughput: each of --concurrency workers sends its next request when
the last one is answered (a closed loop).

With --rate it measures the latency that clients see at that rate: requests are scheduled whether or not earlier
ones are answered, and latency is measured from the scheduled time (an open loop). Pauses of the cluster are then
part of the result.

Changes are retried like those of any client, and the retries are part of the latency. The groups begin with
--prefix and are deleted at the end.`,
		Example: `  tally bench
  tally bench --rate 2000 --time 30s --plot latency.svg
  tally bench --work read --concurrency 128
  tally bench --work batch --batch 100 -o json`,
		Args: arguments(0, 0, "[flags]"),
	}
	var b benchFlags
	f := c.Flags()
	f.StringVar(&b.work, "work", "increase", "kind of `request`: increase, read, stale (a read of one node's own data) or batch")
	f.Float64Var(&b.rate, "rate", 0, "`number` of requests to schedule per second (default: as many as the cluster can answer)")
	f.IntVar(&b.concurrency, "concurrency", 0, "maximum `number` of requests in flight (default: 32, or 1024 with --rate)")
	f.DurationVar(&b.duration, "time", 10*time.Second, "duration of the measurement")
	f.DurationVar(&b.warmup, "warmup", 2*time.Second, "how long to send requests before the measurement")
	f.IntVar(&b.groups, "groups", 100, "`number` of groups to use")
	f.StringVar(&b.prefix, "prefix", "bench:", "`text` with which the IDs of the groups begin")
	f.IntVar(&b.batch, "batch", 100, "`number` of increases in a batch")
	f.BoolVar(&b.keep, "keep", false, "do not delete the groups at the end")
	f.StringVar(&b.plot, "plot", "", "write a plot of the latencies to this SVG `file`")
	c.RunE = func(c *cobra.Command, _ []string) error { return p.bench(c.Context(), &b) }
	return c
}

func (b *benchFlags) check() error {
	switch {
	case b.groups < 1 || b.batch < 1 || b.batch > counter.BatchOperationsMax:
		return usagef("--groups must be at least 1, and --batch 1 to %d", counter.BatchOperationsMax)
	case !(b.rate >= 0): // also refuses NaN
		return usagef("--rate must be 0 or more")
	case b.concurrency < 0:
		return usagef("--concurrency must be at least 1")
	case b.prefix == "":
		return usagef("--prefix must not be empty, because the groups are deleted at the end")
	case b.plot != "" && !strings.HasSuffix(b.plot, ".svg"):
		return usagef("--plot %s: the plot is an SVG file; use a name that ends with .svg", b.plot)
	}
	if b.concurrency == 0 {
		b.concurrency = 32
		if b.rate > 0 {
			b.concurrency = 1024
		}
	}
	return nil
}

// benchReport is the JSON output.
type benchReport struct {
	Work       string `json:"work"`
	Groups     int    `json:"groups"`
	Batch      int    `json:"batch,omitempty"`
	TermBefore uint64 `json:"termBefore"`
	TermAfter  uint64 `json:"termAfter"`
	load.Report
}

func (p *program) bench(ctx context.Context, b *benchFlags) error {
	if err := b.check(); err != nil {
		return err
	}
	return p.with(func(calls *client.Client) error {
		request, err := b.request(calls)
		if err != nil {
			return err
		}
		var sent atomic.Int64
		count := func(ctx context.Context, number int) error {
			sent.Add(1)
			return request(ctx, number)
		}
		before, err := calls.Cluster(ctx)
		if err != nil {
			return err
		}
		bar := io.Discard
		if isTerminal(p.Stderr) {
			bar = p.Stderr
		}
		measured, err := load.Run(ctx, load.Config{
			Rate: b.rate, Workers: b.concurrency,
			Warmup: b.warmup, Duration: b.duration, Drain: p.settings.Timeout,
			Call: count, Classify: classify, Progress: func(p load.Progress) { fmt.Fprint(bar, "\r", barLine(p), clearRight) },
		})
		fmt.Fprint(bar, "\r", clearRight)
		if err != nil {
			return usageError{err}
		}
		// Print the report and delete the groups even after Ctrl-C.
		ctx := context.WithoutCancel(ctx)
		after, clusterErr := calls.Cluster(ctx)
		report := benchReport{b.work, b.groups, 0, before.Term, after.Term, measured}
		if b.work == "batch" {
			report.Batch = b.batch
		}
		// The run has changed counters, so no exit code may say that nothing was changed.
		if err = errors.Join(p.write(benchDocument(&report)), b.writePlot(&report), clusterErr); err != nil {
			err = outputError{err}
		}
		return errors.Join(err, b.clean(ctx, calls, int(sent.Load())))
	})
}

// request returns the function that sends one request.
func (b *benchFlags) request(calls *client.Client) (func(context.Context, int) error, error) {
	group := func(number int) string { return fmt.Sprintf("%s%06d", b.prefix, number%b.groups) }
	const key = "count"
	switch b.work {
	case "increase":
		return func(ctx context.Context, number int) error {
			_, err := calls.Increase(ctx, group(number), map[string]int64{key: 1})
			return err
		}, nil
	case "read":
		return func(ctx context.Context, number int) error { _, err := calls.Get(ctx, group(number)); return err }, nil
	case "stale":
		return func(ctx context.Context, number int) error { _, err := calls.GetStale(ctx, group(number)); return err }, nil
	case "batch":
		return func(ctx context.Context, number int) error {
			operations := make([]counter.Operation, b.batch)
			for i := range operations {
				operations[i] = counter.Operation{Kind: counter.Increase, Group: group(number*b.batch + i), Counters: []counter.Counter{{Key: key, Value: 1}}}
			}
			_, err := calls.Batch(ctx, operations)
			return err
		}, nil
	}
	return nil, usagef("unknown --work %q; use one of %s", b.work, strings.Join(benchWorks(), ", "))
}

func benchWorks() []string { return []string{"increase", "read", "stale", "batch"} }

// classify returns the API error code of err, or else "unreachable", "timeout" or "other".
func classify(err error) string {
	refusal := new(counter.Error)
	switch {
	case errors.As(err, &refusal):
		return string(refusal.Code)
	case errors.Is(err, client.ErrUnreachable):
		return "unreachable"
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	}
	return "other"
}

// clean deletes the groups that the benchmark created. requests is the number of requests sent.
func (b *benchFlags) clean(ctx context.Context, calls *client.Client, requests int) error {
	if b.keep || b.work == "read" || b.work == "stale" {
		return nil
	}
	if b.work == "batch" {
		requests *= b.batch
	}
	groups := min(b.groups, requests)
	for first := 0; first < groups; first += counter.BatchOperationsMax {
		var operations []counter.Operation
		for i := first; i < min(first+counter.BatchOperationsMax, groups); i++ {
			operations = append(operations, counter.Operation{Kind: counter.Delete, Group: fmt.Sprintf("%s%06d", b.prefix, i), All: true})
		}
		if _, err := calls.Batch(ctx, operations); err != nil {
			return counter.Errorf(counter.OutcomeUnknown, "groups that begin with %q may remain: %v", b.prefix, err)
		}
	}
	return nil
}

func (b *benchFlags) writePlot(report *benchReport) (err error) {
	if b.plot == "" || report.Acknowledged == 0 {
		return nil
	}
	file, err := os.Create(b.plot)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return report.WritePlot(file, "tally bench: "+b.work)
}

func benchDocument(r *benchReport) document {
	ms := func(d time.Duration) string { return strconv.FormatFloat(float64(d)/1e6, 'f', 2, 64) }
	d := document{value: r, header: []string{"WORK", "LOOP", "ACKNOWLEDGED/S", "FAILED", "NOT SENT", "P50 MS", "P90 MS", "P99 MS", "P99.9 MS", "MAX MS"}}
	d.rows = [][]string{{
		r.Work, r.Loop, strconv.FormatFloat(r.PerSecond, 'f', 0, 64), strconv.FormatUint(r.Failed, 10), strconv.FormatUint(r.NotSent, 10),
		ms(r.Latency.P50), ms(r.Latency.P90), ms(r.Latency.P99), ms(r.Latency.P999), ms(r.Latency.Max),
	}}
	var notes []string
	if r.Loop == "open" {
		notes = append(notes, fmt.Sprintf("%g requests per second became due; latency counts from then.", r.Rate))
	}
	if r.Work == "batch" {
		notes = append(notes, fmt.Sprintf("Each request is a batch of %d increases.", r.Batch))
	}
	if r.NotSent > 0 {
		notes = append(notes, fmt.Sprintf("%d requests were due but not sent, because all %d workers were busy. The rate exceeds the capacity of the cluster, and real latencies are higher.", r.NotSent, r.Workers))
	}
	for kind, count := range r.Failures {
		notes = append(notes, fmt.Sprintf("%d failed: %s.", count, kind))
	}
	if r.TermAfter != r.TermBefore {
		notes = append(notes, fmt.Sprintf("The leader changed during the run: term %d before, %d after.", r.TermBefore, r.TermAfter))
	}
	if r.Interrupted {
		notes = append(notes, "The run was interrupted; this is the result until then.")
	}
	if len(notes) > 0 {
		d.note = "\n" + strings.Join(notes, "\n")
	}
	return d
}

// barWidth is the length of the progress bar in characters.
const barWidth = 30

// clearRight deletes the rest of a line on a terminal.
const clearRight = "\x1b[K"

func barLine(p load.Progress) string {
	done := int(barWidth * p.Elapsed / max(p.Total, 1))
	line := fmt.Sprintf("[%s%s] %d of %d s  %.0f/s", strings.Repeat("#", done), strings.Repeat(" ", barWidth-done),
		int(p.Elapsed.Seconds()), int(p.Total.Seconds()), p.PerSecond)
	if p.Failed > 0 {
		line += fmt.Sprintf("  %d failed", p.Failed)
	}
	return line
}
