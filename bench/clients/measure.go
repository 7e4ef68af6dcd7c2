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
	hot        bool   // all calls go to one counter
	profile    string // file for a CPU profile of Tally's client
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
		{works: []work{
			{name: "change-1", goroutines: 1}, {name: "change-64", goroutines: 64}, {name: "change-512", goroutines: 512},
			{name: "hot-64", goroutines: 64, hot: true}, {name: "read-64", goroutines: 64, reads: true},
		}},
		{title: ", each sync 2 ms longer", syncDelay: 2 * time.Millisecond, works: []work{{name: "slow-64", goroutines: 64}, {name: "slow-512", goroutines: 512}}},
		{title: ", with TLS and a service's token", secure: true, works: []work{
			{name: "tls-64", goroutines: 64}, {name: "tls-512", goroutines: 512}, {name: "tls-read-64", goroutines: 64, reads: true},
		}},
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

// clients compares Tally with the other systems.
func (b *bench) clients(ctx context.Context) error {
	for _, s := range setups() {
		s.works = slices.DeleteFunc(s.works, func(w work) bool { return b.works != nil && !slices.Contains(b.works, w.name) })
		if len(s.works) == 0 {
			continue
		}
		if err := b.measure(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// contenders returns the systems of a setup that are wanted.
func (b *bench) contenders(s setup) []*system {
	systems := []*system{{name: "tally", start: startTally}}
	if s.secure {
		return slices.Insert(systems, 0, &system{name: "tally, TLS", start: startSecureTally})
	}
	if b.old != "" {
		systems = append(systems, &system{name: "tally, " + b.old, commit: b.old, start: startTally})
	}
	systems = append(systems, &system{name: "etcd", start: startEtcd}, &system{name: "nats", start: startNATS},
		&system{name: "postgresql", start: startPostgreSQL, find: findPostgreSQL}, &system{name: "redis", start: startRedis, find: findRedis})
	return slices.DeleteFunc(systems, func(one *system) bool { return slices.Contains(b.without, one.name) })
}

// measure starts the systems of a setup, and prints a table for each of its works.
func (b *bench) measure(ctx context.Context, s setup) (err error) {
	var systems []*system
	defer func() { err = errors.Join(err, stopAll(systems)) }()
	for _, one := range b.contenders(s) {
		if !one.installed(ctx) {
			continue
		}
		systems = append(systems, one)
		one.groups, one.syncDelay, one.profiled = smallGroups, s.syncDelay, b.profiles != ""
		if err := one.open(ctx, b.dir); err != nil {
			return fmt.Errorf("%s: %w", one.name, err)
		}
	}
	for _, w := range s.works {
		able := slices.DeleteFunc(slices.Clone(systems), func(one *system) bool { return w.reads && one.read == nil && one.caller == nil })
		if err := b.compare(ctx, w, s.title, able); err != nil {
			return err
		}
	}
	return nil
}

// turn is one measurement of one system.
type turn struct {
	perSecond           float64
	p50, p99            float64 // in milliseconds
	clientCPU, nodesCPU float64 // in microseconds for each call
	memory              float64 // resident at the end, of the largest node, in MiB
	failed              uint64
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
	} else if w.hot {
		what = "changes of one counter"
	}
	fmt.Printf("\n%s: %s by %d goroutines%s; ratios are %s to each system\n", w.name, what, w.goroutines, title, systems[0].name)
	if err := printTurns(systems, turns); err != nil || b.profiles == "" {
		return err
	}
	return b.profile(ctx, w, systems[0])
}

const (
	warmup = 400 * time.Millisecond
	drain  = 5 * time.Second
)

// A turnClient sends the load of one turn, and has warmed up.
type turnClient struct {
	pid    int
	report func() (load.Report, error) // returns at the end of the turn
	close  func() error
}

// startClient calls another system from this process, and Tally from bench/caller.
func (s *system) startClient(ctx context.Context, w work, duration time.Duration) (*turnClient, error) {
	groups := s.groups
	if w.hot {
		groups = 1
	}
	if s.caller != nil {
		return s.startCaller(ctx, w, groups, duration)
	}
	call := s.change
	if w.reads {
		call = s.read
	} else if w.goroutines == 1 && s.loneChange != nil {
		call = s.loneChange
	}
	config := load.Config{Workers: w.goroutines, Duration: warmup, Drain: drain, Classify: error.Error, Call: func(ctx context.Context, number int) error {
		return call(ctx, groupID(number%groups))
	}}
	_, err := load.Run(ctx, config)
	config.Duration = duration
	return &turnClient{pid: os.Getpid(), report: func() (load.Report, error) { return load.Run(ctx, config) }, close: func() error { return nil }}, err
}

func (b *bench) turn(ctx context.Context, w work, s *system) (turn, error) {
	if err := s.resume(ctx); err != nil {
		return turn{}, err
	}
	c, err := s.startClient(ctx, w, b.duration)
	if err != nil {
		return turn{}, err
	}
	before := s.usage(c.pid)
	report, err := c.report()
	after := s.usage(c.pid)
	if err := errors.Join(err, c.close(), s.rest(), ctx.Err()); err != nil {
		return turn{}, err
	}
	if report.Acknowledged == 0 {
		return turn{}, fmt.Errorf("no call succeeded: %v", report.Failures)
	}
	perCall := func(used time.Duration) float64 { return float64(used.Microseconds()) / float64(report.Acknowledged) }
	return turn{
		perSecond: report.PerSecond, p50: report.Latency.P50.Seconds() * 1000, p99: report.Latency.P99.Seconds() * 1000, failed: report.Failed,
		clientCPU: perCall(after.client - before.client), nodesCPU: perCall(after.nodes - before.nodes), memory: float64(after.residentBytes) / (1 << 20),
	}, nil
}

// printTurns prints medians. Each round gives a ratio, so load that slows a whole round does not
// change it.
func printTurns(systems []*system, turns [][]turn) error {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "  system\tper second\tp50 ms\tp99 ms\tclient µs\tnodes µs\tnode MiB\tfailed\trate ratio\trange\tp50 ratio\tp99 ratio")
	for i, s := range systems {
		var perSecond, p50, p99, clientCPU, nodesCPU, memory, rateRatio, p50Ratio, p99Ratio []float64
		var failed uint64
		for round, t := range turns[i] {
			first := turns[0][round]
			perSecond, p50, p99 = append(perSecond, t.perSecond), append(p50, t.p50), append(p99, t.p99)
			clientCPU, nodesCPU, memory = append(clientCPU, t.clientCPU), append(nodesCPU, t.nodesCPU), append(memory, t.memory)
			rateRatio, p50Ratio, p99Ratio = append(rateRatio, first.perSecond/t.perSecond), append(p50Ratio, first.p50/t.p50), append(p99Ratio, first.p99/t.p99)
			failed += t.failed
		}
		_, _ = fmt.Fprintf(table, "  %s\t%.0f\t%.2f\t%.2f\t%.1f\t%.1f\t%.0f\t%d\t%.2f\t%.2f to %.2f\t%.2f\t%.2f\n", s.name,
			median(perSecond), median(p50), median(p99), median(clientCPU), median(nodesCPU), median(memory), failed,
			median(rateRatio), slices.Min(rateRatio), slices.Max(rateRatio), median(p50Ratio), median(p99Ratio))
	}
	return table.Flush()
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
