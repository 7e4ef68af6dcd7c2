package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/pprof"
	"slices"
	"strconv"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"tally/bench/internal/rig"
	"tally/bench/internal/turns"
	"tally/client"
	"tally/internal/launch/load"
)

// jobCallers is the number of goroutines that share a client.
const jobCallers = 64

// A turn measures one system once.
type turn func(ctx context.Context) (load.Report, error)

// job is something that a live room does, with its usual form in Tally and in Redis.
type job struct {
	name, what   string
	tally, redis turn
}

// room is a cluster of each system, both with the same groups and the same leaderboard.
type room struct {
	size     int // the number of groups, and of contributors
	duration time.Duration
	dir      string
	program  string // the command tally
	imports  int    // turns so far
	ids      atomic.Int64

	tally, redis *subject
	tallyClient  *client.Client
	redisClient  *redis.Client // of the primary
}

// jobs returns all jobs. Those that add data come last, so that the others see a state of the room's size.
func (r *room) jobs() []job {
	return slices.Concat(r.readJobs(), r.plainReadJobs(), r.followerJobs(), r.dataJobs(), r.writeJobs(), r.plainWriteJobs())
}

func jobNames() (names []string) {
	for _, j := range new(room).jobs() {
		names = append(names, j.name)
	}
	return names
}

// jobs compares Tally with Redis job by job, with a small and a large state.
func (b *bench) jobs(ctx context.Context) error {
	program, err := rig.Build(ctx, "bench-tally", ".", "./cmd/tally")
	if err != nil {
		return err
	}
	logging.Disable() // go-redis would log each attempt to reach a replica that restarts
	summary := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprint(summary, "  job")
	ratios := map[string][]float64{}
	for _, size := range slices.Compact([]int{min(smallGroups, b.groups), b.groups}) {
		fmt.Fprint(summary, "\t", size, " groups")
		if err := b.measureRoom(ctx, &room{size: size, duration: b.duration, dir: b.Dir, program: program}, ratios); err != nil {
			return err
		}
	}
	for _, name := range jobNames() {
		if ratios[name] != nil {
			fmt.Fprint(summary, "\n  ", name)
		}
		for _, ratio := range ratios[name] {
			fmt.Fprintf(summary, "\t%.2f", ratio)
		}
	}
	fmt.Println("\nTally's speed divided by that of Redis")
	fmt.Fprintln(summary)
	return summary.Flush()
}

// measureRoom prints a table for each job, and appends the job's median ratio to ratios.
func (b *bench) measureRoom(ctx context.Context, r *room, ratios map[string][]float64) (err error) {
	running, stop := context.WithCancel(ctx)
	defer stop()
	defer func() { err = errors.Join(err, r.close()) }()
	if err := r.open(running, &b.Rig); err != nil {
		return err
	}
	for _, j := range r.jobs() {
		if b.works != nil && !slices.Contains(b.works, j.name) {
			continue
		}
		var ours, theirs []float64
		err := turns.Compare(ctx, os.Stdout, fmt.Sprintf("%s: %s, with %d groups", j.name, j.what, r.size), b.rounds, []turns.Contender{
			{Name: "tally", Turn: recordRate(j.tally, &ours)}, {Name: "redis", Turn: recordRate(j.redis, &theirs), Reference: true},
		})
		if err == nil && b.Profiles != "" {
			err = b.profileJob(ctx, r, j)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", j.name, err)
		}
		ratios[j.name] = append(ratios[j.name], turns.Median(turns.Ratios(ours, theirs)))
	}
	return nil
}

// profileJob writes CPU profiles of Tally's client and nodes in one more turn.
func (b *bench) profileJob(ctx context.Context, r *room, j job) error {
	name := fmt.Sprint(j.name, "-", r.size)
	return b.ProfileAll(ctx, name, r.tally.Nodes, func() error {
		var profile bytes.Buffer
		if err := pprof.StartCPUProfile(&profile); err != nil {
			return err
		}
		_, err := j.tally(ctx)
		pprof.StopCPUProfile()
		fmt.Printf("  profile: go tool pprof -top %s\n", b.ProfilePath(name+"-client"))
		return errors.Join(err, os.WriteFile(b.ProfilePath(name+"-client"), profile.Bytes(), 0o600))
	})
}

func recordRate(measure turn, rates *[]float64) turn {
	return func(ctx context.Context) (load.Report, error) {
		report, err := measure(ctx)
		*rates = append(*rates, report.PerSecond)
		if err == nil && report.Failed > 0 {
			err = fmt.Errorf("calls have failed: %v", report.Failures)
		}
		return report, err
	}
}

// open starts and fills both systems. Tally is kept busy until ctx ends.
func (r *room) open(ctx context.Context, on *rig.Rig) (err error) {
	r.tally = &subject{start: startTally, groups: r.size}
	r.redis = &subject{System: rig.System{Name: "redis"}, find: findRedis, start: func(ctx context.Context, s *subject) (err error) {
		r.redisClient, err = s.launchRedis(ctx, increases)
		return err
	}}
	if !r.redis.installed(ctx) {
		return errNoRedis
	}
	if err := errors.Join(r.tally.open(ctx, on), r.redis.open(ctx, on)); err != nil {
		return err
	}
	if r.tallyClient, err = client.New(r.tally.tally.URLs, client.WithTimeout(time.Minute)); err != nil {
		return err
	}
	go keepBusy(ctx, r.tally.tally.URLs)
	return errors.Join(r.fillTally(ctx), r.fillRedis(ctx))
}

func (r *room) close() error {
	if r.tallyClient != nil {
		_ = r.tallyClient.Close()
	}
	return stopAll([]*subject{r.tally, r.redis})
}

func userID(number int) string { return "user" + strconv.Itoa(1_000_000+number) }

// newID returns an ID of a payment, a user or a hold that no earlier call has used.
func (r *room) newID() string { return "id" + strconv.FormatInt(r.ids.Add(1), 10) }

// spread maps consecutive numbers to groups or users all over the state.
func (r *room) spread(number int) int {
	const prime = 2654435761
	return int(uint64(number) * prime % uint64(r.size))
}

// concurrently returns a turn in which jobCallers goroutines call as fast as they can.
func (r *room) concurrently(call func(ctx context.Context, number int) error) turn {
	return func(ctx context.Context) (load.Report, error) {
		return load.Run(ctx, r.closedLoop(call))
	}
}

// alone returns a turn in which one goroutine calls as fast as it can.
func (r *room) alone(call func(ctx context.Context, number int) error) turn {
	return func(ctx context.Context) (load.Report, error) {
		config := r.closedLoop(call)
		config.Workers = 1
		return load.Run(ctx, config)
	}
}

func (r *room) closedLoop(call func(ctx context.Context, number int) error) load.Config {
	return load.Config{Workers: jobCallers, Duration: r.duration, Drain: drain, Classify: error.Error, Call: call}
}

// timeCalls measures one call after another, with a pause before each, until duration is over. The
// report's rate is count divided by the median time.
func timeCalls(ctx context.Context, count int, duration, pause time.Duration, call func(context.Context) error) (report load.Report, _ error) {
	var times []time.Duration
	for end := time.Now().Add(duration); len(times) == 0 || time.Now().Before(end); {
		if err := rig.Sleep(ctx, pause); err != nil {
			return report, err
		}
		started := time.Now()
		if err := call(ctx); err != nil {
			return report, err
		}
		times = append(times, time.Since(started))
	}
	slices.Sort(times)
	report.Latency.P50, report.Latency.P99 = times[len(times)/2], times[len(times)*99/100]
	report.PerSecond = float64(count) / report.Latency.P50.Seconds()
	return report, nil
}
