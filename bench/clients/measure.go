package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"tally/internal/load"
)

// work is one table: a closed loop of changes or reads.
type work struct {
	name       string
	goroutines int
	reads      bool
}

// setup is a set of works for which the systems are started once.
type setup struct {
	title     string
	syncDelay time.Duration
	secure    bool // compares Tally with TLS and a token to Tally without them
	works     []work
}

func setups() []setup {
	return []setup{
		{works: []work{{"change-1", 1, false}, {"change-64", 64, false}, {"change-512", 512, false}, {"read-64", 64, true}}},
		{title: ", each sync 2 ms longer", syncDelay: 2 * time.Millisecond, works: []work{{"slow-64", 64, false}, {"slow-512", 512, false}}},
		{title: ", with TLS and a service's token", secure: true, works: []work{{"tls-64", 64, false}, {"tls-512", 512, false}, {"tls-read-64", 64, true}}},
	}
}

func workNames() (names []string) {
	for _, s := range setups() {
		for _, w := range s.works {
			names = append(names, w.name)
		}
	}
	return names
}

// measure starts the systems of a setup, and prints a table for each of its works.
func (b *bench) measure(ctx context.Context, s setup) (err error) {
	systems := []*system{{name: "tally", start: startTally}}
	if s.secure {
		systems = slices.Insert(systems, 0, &system{name: "tally, TLS", start: startSecureTally})
	} else {
		systems = append(systems, &system{name: "etcd", start: startEtcd}, &system{name: "nats", start: startNATS})
	}
	systems = slices.DeleteFunc(systems, func(one *system) bool { return slices.Contains(b.without, one.name) })
	defer func() {
		for _, one := range systems {
			err = errors.Join(err, one.stop())
		}
	}()
	for _, one := range systems {
		one.syncDelay, one.profiled = s.syncDelay, b.profiles != ""
		if err := one.open(ctx, b.dir); err != nil {
			return fmt.Errorf("%s: %w", one.name, err)
		}
	}
	for _, w := range s.works {
		able := slices.DeleteFunc(slices.Clone(systems), func(one *system) bool { return w.reads && one.read == nil })
		if err := b.compare(ctx, w, s.title, able); err != nil {
			return err
		}
	}
	return nil
}

// turn is one measurement of one system.
type turn struct {
	perSecond float64
	p50, p99  float64 // in milliseconds
	cpu       float64 // of the client and all nodes, in microseconds for each call
	failed    uint64
}

// compare measures the systems in turns. The first is the one that the others are compared with.
func (b *bench) compare(ctx context.Context, w work, title string, systems []*system) error {
	turns := make([][]turn, len(systems))
	for range b.rounds {
		for i, s := range systems {
			t, err := b.turn(ctx, w, s)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			turns[i] = append(turns[i], t)
		}
	}
	what := "changes"
	if w.reads {
		what = "linearizable reads"
	}
	fmt.Printf("\n%s: %s by %d goroutines%s; ratios are %s to each system\n", w.name, what, w.goroutines, title, systems[0].name)
	if err := printTurns(systems, turns); err != nil || b.profiles == "" {
		return err
	}
	return b.profile(w.name, systems[0], func() error {
		_, err := b.turn(ctx, w, systems[0])
		return err
	})
}

const (
	warmup = 400 * time.Millisecond
	drain  = 5 * time.Second
)

func (b *bench) turn(ctx context.Context, w work, s *system) (turn, error) {
	call := s.change
	if w.reads {
		call = s.read
	}
	config := load.Config{Workers: w.goroutines, Duration: warmup, Drain: drain, Classify: error.Error, Call: func(ctx context.Context, number int) error {
		return call(ctx, s.keys[number%len(s.keys)])
	}}
	if _, err := load.Run(ctx, config); err != nil {
		return turn{}, err
	}
	config.Duration = b.duration
	before := s.cpuTime()
	report, err := load.Run(ctx, config)
	used := s.cpuTime() - before
	if err := errors.Join(err, ctx.Err()); err != nil {
		return turn{}, err
	}
	if report.Acknowledged == 0 {
		return turn{}, fmt.Errorf("no call succeeded: %v", report.Failures)
	}
	return turn{
		perSecond: report.PerSecond, p50: report.Latency.P50.Seconds() * 1000, p99: report.Latency.P99.Seconds() * 1000,
		cpu: float64(used.Microseconds()) / float64(report.Acknowledged), failed: report.Failed,
	}, nil
}

// printTurns prints medians. Each round gives a ratio, so load that slows a whole round does not
// change it.
func printTurns(systems []*system, turns [][]turn) error {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "  system\tper second\tp50 ms\tp99 ms\tCPU µs\tfailed\trate ratio\trange\tp50 ratio")
	for i, s := range systems {
		var perSecond, p50, p99, cpu, rateRatio, p50Ratio []float64
		var failed uint64
		for round, t := range turns[i] {
			first := turns[0][round]
			perSecond, p50, p99, cpu = append(perSecond, t.perSecond), append(p50, t.p50), append(p99, t.p99), append(cpu, t.cpu)
			rateRatio, p50Ratio = append(rateRatio, first.perSecond/t.perSecond), append(p50Ratio, first.p50/t.p50)
			failed += t.failed
		}
		_, _ = fmt.Fprintf(table, "  %s\t%.0f\t%.2f\t%.2f\t%.0f\t%d\t%.2f\t%.2f to %.2f\t%.2f\n", s.name, median(perSecond), median(p50), median(p99),
			median(cpu), failed, median(rateRatio), slices.Min(rateRatio), slices.Max(rateRatio), median(p50Ratio))
	}
	return table.Flush()
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
