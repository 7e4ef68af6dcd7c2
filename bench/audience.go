package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"tally/bench/internal/proc"
	"tally/bench/internal/turns"
	"tally/bench/internal/wire"
	"tally/internal/launch"
	"tally/internal/launch/load"
)

// A show is one turn of the benchmark "audience": viewers on one node, and likes at a fixed rate.
type show struct {
	name    string
	viewers int
	rate    float64
	venue   func(context.Context) (*venue, error)
	kill    bool // the viewers' node is killed halfway
}

func (s show) String() string { return s.name }

// A venue is a new system for one show.
type venue struct {
	nodes    []*launch.Node // all of its processes
	measured *launch.Node   // the one that serves the viewers
	proxy    *launch.Node   // nil if there is none
	open     door
	// like returns what sends a like. total is the number of likes with this one.
	like func(total func() int64) wire.Sender
}

// figures are the results of a show.
type figures struct {
	age, change           load.Latency
	messages, bytes       float64 // per second, for one viewer
	cpu, proxyCPU, memory float64 // cores, and resident bytes
	current               time.Duration
	failed                uint64
}

// sentLikes knows when each like of a show was sent, and so how old a number is.
type sentLikes struct {
	ages *load.Latencies

	mu    sync.RWMutex
	times []time.Time // times[n] is when the like after the first n was sent
}

// add records that a like is about to be sent, and returns how many have been.
func (s *sentLikes) add() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.times = append(s.times, time.Now())
	return int64(len(s.times))
}

func (s *sentLikes) count() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return int64(len(s.times))
}

// recordAge records the time since the first like that a number lacks was sent.
func (s *sentLikes) recordAge(number int64) {
	s.mu.RLock()
	sent := s.times[number]
	s.mu.RUnlock()
	s.ages.Record(time.Since(sent))
}

func (b *bench) shows() []show {
	n := b.viewers
	rate := float64(n) / 10 // each viewer likes once in ten seconds
	return []show{
		{name: "nobody", rate: rate, venue: b.plainVenue},
		{name: "main", viewers: n, rate: rate, venue: b.plainVenue},
		{name: "socket", viewers: n, rate: rate, venue: b.socketVenue},
		{name: "nchan", viewers: n, rate: nchanRate, venue: b.nchanVenue},
		{name: "few-changes", viewers: n, rate: rate / 10, venue: b.plainVenue},
		{name: "few-viewers", viewers: n / 10, rate: rate, venue: b.plainVenue},
		{name: "kill", viewers: n, rate: rate, venue: b.plainVenue, kill: true},
		{name: "kill-socket", viewers: n, rate: rate, venue: b.socketVenue, kill: true},
		{name: "page-tls", viewers: n, rate: rate, venue: func(ctx context.Context) (*venue, error) { return b.pageVenue(ctx, byStream) }},
		{name: "page-socket", viewers: n, rate: rate, venue: func(ctx context.Context) (*venue, error) { return b.pageVenue(ctx, bySocket) }},
		{name: "page-http2", viewers: n, rate: rate, venue: func(ctx context.Context) (*venue, error) { return b.pageVenue(ctx, byHTTP2) }},
	}
}

// audience measures live queries. This program plays all viewers, on the same CPUs as the nodes.
func (b *bench) audience(ctx context.Context) error {
	shows, err := choose(b.shows(), b.works)
	if err != nil {
		return err
	}
	if b.viewers < 100 {
		return errors.New("--viewers must be at least 100")
	}
	shows = slices.DeleteFunc(shows, func(s show) bool {
		return s.name == "nchan" && !hasNchan() || s.name == "page-http2" && !installed("nginx", "nginx")
	})
	measured := map[string][]figures{}
	for round := range b.rounds {
		for _, s := range shows {
			fmt.Fprintf(os.Stderr, "%s round %d: %s\n", time.Now().Format(time.TimeOnly), round+1, s.name)
			f, err := b.perform(ctx, s)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			measured[s.name] = append(measured[s.name], f)
		}
	}
	return printShows(shows, measured)
}

func (b *bench) perform(ctx context.Context, s show) (f figures, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	venue, err := s.venue(ctx)
	if err != nil {
		return f, err
	}
	defer func() {
		for _, n := range venue.nodes {
			err = errors.Join(err, n.Kill())
		}
	}()
	empty, err := memoryOf(venue.measured)
	if err != nil {
		return f, err
	}
	sent := &sentLikes{ages: load.NewLatencies()}
	c, err := gather(ctx, s.viewers, venue.open, sent.recordAge)
	if err != nil {
		return f, err
	}
	defer c.close()
	current := make(chan time.Duration, 1)
	if s.kill {
		time.AfterFunc(b.duration/2, func() { current <- killUnder(ctx, c, sent, venue.measured) })
	}
	cpu := func(n *launch.Node) float64 {
		if n == nil {
			return 0
		}
		return proc.CPUTime(n.Process.PID).Seconds()
	}
	var likes load.Report
	began, messages, bytes := time.Now(), c.messages.Load(), c.bytes.Load()
	f.cpu, f.proxyCPU = cpu(venue.measured), cpu(venue.proxy)
	run := func() (err error) {
		likes, err = load.Run(ctx, load.Config{Rate: s.rate, Even: true, Workers: writers, Duration: b.duration, Drain: drain, Call: venue.like(sent.add)})
		return err
	}
	if b.Profiles != "" && s.viewers > 0 && !s.kill && s.name != "nchan" {
		err = b.Profile(ctx, "audience-"+s.name, venue.measured, run)
	} else {
		err = run()
	}
	if err = errors.Join(err, c.await(ctx, int64(likes.Acknowledged))); err != nil {
		return f, err
	}
	seconds := time.Since(began).Seconds()
	f.age, f.change, f.failed = sent.ages.Summary(), likes.Latency, likes.Failed+likes.NotSent
	if s.kill {
		return figures{age: f.age, change: f.change, failed: f.failed, current: <-current}, nil
	}
	f.cpu, f.proxyCPU = (cpu(venue.measured)-f.cpu)/seconds, (cpu(venue.proxy)-f.proxyCPU)/seconds
	f.messages = float64(c.messages.Load()-messages) / seconds / float64(max(1, s.viewers))
	f.bytes = float64(c.bytes.Load()-bytes) / b.duration.Seconds() / float64(max(1, s.viewers))
	full, err := memoryOf(venue.measured)
	f.memory = float64(full.idle - empty.idle)
	return f, err
}

// killUnder kills a node, and returns how long it takes until all viewers show a later like.
func killUnder(ctx context.Context, c *crowd, sent *sentLikes, n *launch.Node) time.Duration {
	killed := time.Now()
	_ = n.Kill()                     // if it ended by itself, the show fails
	_ = c.await(ctx, sent.count()+1) // the show waits for the viewers, too, and reports the error
	return time.Since(killed)
}

// printShows prints medians. What a node needs for the likes themselves is taken from the show
// "nobody" of the same round, and does not count for a message or a viewer.
func printShows(shows []show, measured map[string][]figures) error {
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(out, "\tviewers\tlikes/s\tage p99 ms\tmessages/s\tbytes/s\tcores\tµs/message\tKB/viewer\tlike p50 ms\tlike max ms\tfailed\t")
	var notes []string
	for _, s := range shows {
		of := func(figure func(f, idle figures) float64) float64 {
			var values []float64
			for round, f := range measured[s.name] {
				var idle figures
				if nobody := measured["nobody"]; nobody != nil && s.name != "nchan" {
					idle = nobody[round]
					idle.cpu *= s.rate / shows[0].rate
				}
				values = append(values, figure(f, idle))
			}
			return turns.Median(values)
		}
		age, cores := of(func(f, _ figures) float64 { return turns.Milliseconds(f.age.P99) }), of(func(f, _ figures) float64 { return f.cpu })
		fmt.Fprintf(out, "%s\t%d\t%g\t", s.name, s.viewers, s.rate)
		switch {
		case s.viewers == 0:
			fmt.Fprintf(out, "\t\t\t%.2f\t\t\t", cores)
		case s.kill:
			fmt.Fprintf(out, "%.0f\t\t\t\t\t\t", age)
			notes = append(notes, fmt.Sprintf("%s: all viewers are current again after %.1f s", s.name, of(func(f, _ figures) float64 { return f.current.Seconds() })))
		default:
			fmt.Fprintf(out, "%.0f\t%.1f\t%.0f\t%.2f\t%.1f\t%.1f\t", age,
				of(func(f, _ figures) float64 { return f.messages }), of(func(f, _ figures) float64 { return f.bytes }), cores,
				of(func(f, idle figures) float64 { return (f.cpu - idle.cpu) / f.messages / float64(s.viewers) * 1e6 }),
				of(func(f, idle figures) float64 { return (f.memory - idle.memory) / float64(s.viewers) / 1000 }))
		}
		fmt.Fprintf(out, "%.2f\t%.0f\t%.0f\t\n", of(func(f, _ figures) float64 { return turns.Milliseconds(f.change.P50) }),
			of(func(f, _ figures) float64 { return turns.Milliseconds(f.change.Max) }), of(func(f, _ figures) float64 { return float64(f.failed) }))
		if proxy := of(func(f, _ figures) float64 { return f.proxyCPU }); proxy > 0 {
			notes = append(notes, fmt.Sprintf("%s: nginx takes %.2f more cores", s.name, proxy))
		}
	}
	err := out.Flush()
	for _, note := range notes {
		fmt.Println(note)
	}
	return err
}
