package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"tally/bench/internal/proc"
	"tally/bench/internal/rig"
	"tally/bench/internal/turns"
	"tally/internal/launch/load"
)

// work is one table: a closed loop of changes or reads.
type work struct {
	name       string
	goroutines int
	reads      bool
	modes      []mode        // nil means each client's default
	window     time.Duration // of Tally's coalescing; 0 means 1 ms
	hot        bool          // all calls go to one counter
	profile    string        // file for a CPU profile of Tally's client
}

func (w work) String() string {
	what := "changes"
	if w.reads {
		what = "reads (linearizable, except in Redis)"
	} else if w.hot {
		what = "changes of one counter"
	}
	return fmt.Sprintf("%s: %s by %d goroutines", w.name, what, w.goroutines)
}

// setup is a set of works for which the systems are started once.
type setup struct {
	title     string
	syncDelay time.Duration
	secure    bool // compares Tally with TLS and a token to Tally without them
	onlyTally bool
	works     []work
}

// coalescingWork is also the command "client".
const coalescingWork = "add-10000"

func setups() []setup {
	return []setup{
		{works: []work{
			{name: "change-1", goroutines: 1},
			{name: "change-64", goroutines: 64, modes: modes()},
			{name: "change-512", goroutines: 512, modes: modes()},
			{name: "hot-64", goroutines: 64, hot: true, modes: []mode{unbatched, batched, coalesced}},
			{name: "read-64", goroutines: 64, reads: true},
		}},
		{title: ", each sync 2 ms longer", syncDelay: 2 * time.Millisecond, works: []work{{name: "slow-64", goroutines: 64}, {name: "slow-512", goroutines: 512}}},
		{title: ", with TLS and a service's token", secure: true, works: []work{
			{name: "tls-64", goroutines: 64}, {name: "tls-512", goroutines: 512}, {name: "tls-read-64", goroutines: 64, reads: true},
		}},
		{title: ", with Counter.Add and coalescing", onlyTally: true, works: []work{
			{name: coalescingWork, goroutines: 10_000, modes: []mode{coalesced}, window: 10 * time.Millisecond},
		}},
	}
}

func workNames() (names []string) {
	for _, s := range setups() {
		names = append(names, namesOf(s.works)...)
	}
	return names
}

func namesOf(works []work) (names []string) {
	for _, w := range works {
		names = append(names, w.name)
	}
	return names
}

func describeWorks() string {
	var text strings.Builder
	for _, s := range setups() {
		for _, w := range s.works {
			fmt.Fprintf(&text, "%v%s\n", w, s.title)
		}
	}
	return text.String()
}

// clients compares Tally with the other systems.
func (b *bench) clients(ctx context.Context) error {
	fmt.Print(modesLegend, "\n")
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
func (b *bench) contenders(s setup) []*subject {
	systems := []*subject{{System: rig.System{Name: "tally", Reference: true}, start: startTally}}
	if s.secure {
		return slices.Insert(systems, 0, &subject{System: rig.System{Name: "tally, TLS"}, start: startSecureTally})
	}
	if b.old != "" {
		systems = append(systems, &subject{System: rig.System{Name: "tally, " + b.old, Reference: true}, commit: b.old, start: startTally})
	}
	if !s.onlyTally && b.RoundTrip == 0 && b.ClientRoundTrip == 0 {
		if !slices.Contains(b.without, "go-redis") {
			systems = append(systems, &subject{System: rig.System{Name: throughGoRedis}, start: startTallyForGoRedis})
		}
		systems = append(systems, rivals()...)
	}
	return slices.DeleteFunc(systems, func(one *subject) bool {
		return slices.Contains(b.without, one.Name) || one.Name == redisWithKeys && slices.Contains(b.without, "redis")
	})
}

// measure starts the systems of a setup, and prints a table for each of its works.
func (b *bench) measure(ctx context.Context, s setup) (err error) {
	b.SyncDelay += s.syncDelay
	defer func() { b.SyncDelay -= s.syncDelay }()
	var systems []*subject
	defer func() { err = errors.Join(err, stopAll(systems)) }()
	for _, one := range b.contenders(s) {
		if !one.installed(ctx) {
			continue
		}
		systems = append(systems, one)
		one.groups = smallGroups
		if err := one.open(ctx, &b.Rig); err != nil {
			return fmt.Errorf("%s: %w", one.Name, err)
		}
	}
	for _, w := range s.works {
		able := slices.DeleteFunc(slices.Clone(systems), func(one *subject) bool {
			return w.reads && (one.read == nil && one.caller == nil || one.Name == redisWithKeys) // it reads like the other Redis
		})
		if err := checkTotals(ctx, able, func() error { return b.compare(ctx, w, s.title, able) }); err != nil {
			return err
		}
	}
	return nil
}

// compare measures the systems in turns. If profiles are wanted, the first gets one more turn.
func (b *bench) compare(ctx context.Context, w work, title string, systems []*subject) error {
	rows := b.entrants(w, systems)
	// Ratios and profiles are of Tally's default mode, if the table has it.
	featured := entrant{systems[0], batched}
	if !slices.Contains(rows, featured) {
		featured = rows[0]
	}
	var contenders []turns.Contender
	for _, e := range rows {
		c := turns.Contender{Name: e.label(), Reference: e.Reference && (w.modes == nil || e.mode == featured.mode), Costs: new(turns.Costs)}
		c.Turn = func(ctx context.Context) (load.Report, error) {
			if err := e.resume(ctx); err != nil {
				return load.Report{}, err
			}
			report, err := b.turn(ctx, w, e, c.Costs)
			e.rates[w.name] = append(e.rates[w.name], report.PerSecond)
			return report, errors.Join(err, e.rest())
		}
		contenders = append(contenders, c)
	}
	if err := turns.Compare(ctx, os.Stdout, w.String()+title, b.rounds, contenders); err != nil || b.Profiles == "" {
		return err
	}
	return b.profile(ctx, w, featured)
}

const (
	warmup = 400 * time.Millisecond
	drain  = 5 * time.Second
)

// A turnClient sends the load of one turn, and has warmed up.
type turnClient struct {
	pid    int
	warmup load.Report
	report func() (load.Report, error) // returns at the end of the turn
	close  func() error
}

// startClient calls another system from this process, and Tally from bench/caller.
func (e entrant) startClient(ctx context.Context, w work, duration time.Duration) (*turnClient, error) {
	groups := e.groups
	if w.hot {
		groups = 1
	}
	if e.caller != nil {
		return e.startCaller(ctx, w, groups, duration)
	}
	c := &turnClient{pid: os.Getpid(), close: func() error { return nil }}
	call := e.change
	switch {
	case w.reads:
		call = e.read
	case e.mode != unbatched:
		waiting := make(batcher, w.goroutines)
		go waiting.run(ctx, e.changeAll)
		call = waiting.change
		c.close = func() error {
			close(waiting)
			return nil
		}
	case w.goroutines == 1 && e.loneChange != nil:
		call = e.loneChange
	}
	config := load.Config{Workers: w.goroutines, Duration: warmup, Drain: drain, Classify: error.Error, Call: func(ctx context.Context, number int) error {
		return call(ctx, groupID(number%groups))
	}}
	var err error
	c.warmup, err = e.run(ctx, config)
	config.Duration = duration
	c.report = func() (load.Report, error) { return e.run(ctx, config) }
	return c, err
}

// run sends a load. From the end of its time until its last answer, it keeps flushing the system.
func (s *subject) run(ctx context.Context, config load.Config) (load.Report, error) {
	if s.flush == nil {
		return load.Run(ctx, config)
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	flushing := time.AfterFunc(config.Duration, func() {
		for running.Err() == nil {
			if s.flush(running) != nil {
				return // the calls of the load report the failure, too
			}
		}
	})
	defer flushing.Stop()
	return load.Run(ctx, config)
}

// turn measures a system once. Its costs are the CPU time for each call, and the resident memory of
// the largest node at the end.
func (b *bench) turn(ctx context.Context, w work, e entrant, costs *turns.Costs) (load.Report, error) {
	var processes [][]int // of each node
	for _, pid := range rig.PIDs(e.Nodes) {
		processes = append(processes, proc.WithChildren(pid))
	}
	c, err := e.startClient(ctx, w, b.duration)
	if err != nil {
		return load.Report{}, err
	}
	clientBefore, nodesBefore := proc.CPUTime(c.pid), cpuTimes(processes)
	report, err := c.report()
	if !w.reads {
		e.sent.add(c.warmup)
		e.sent.add(report)
	}
	var all, busiest time.Duration
	for i, after := range cpuTimes(processes) {
		used := after - nodesBefore[i]
		all, busiest = all+used, max(busiest, used)
	}
	perCall := func(used time.Duration) float64 { return float64(used.Microseconds()) / float64(report.Acknowledged) }
	costs.Add("client µs", perCall(proc.CPUTime(c.pid)-clientBefore))
	costs.Add("nodes µs", perCall(all))
	costs.Add("busiest µs", perCall(busiest))
	memory, _ := proc.Memory(slices.Concat(processes...)...)
	costs.Add("node MiB", float64(memory)/(1<<20))
	if err == nil && report.Acknowledged == 0 {
		err = fmt.Errorf("no call succeeded: %v", report.Failures)
	}
	return report, errors.Join(err, c.close(), ctx.Err())
}

func cpuTimes(processes [][]int) (times []time.Duration) {
	for _, pids := range processes {
		times = append(times, proc.CPUTime(pids...))
	}
	return times
}

// profile writes CPU profiles of Tally's client and nodes in one more turn.
func (b *bench) profile(ctx context.Context, w work, e entrant) error {
	if err := e.resume(ctx); err != nil {
		return err
	}
	w.profile = b.ProfilePath(w.name + "-client")
	fmt.Printf("  profile: go tool pprof -top %s\n", w.profile)
	err := b.ProfileAll(ctx, w.name, e.Nodes, func() error {
		_, err := b.turn(ctx, w, e, new(turns.Costs))
		return err
	})
	return errors.Join(err, e.rest())
}
