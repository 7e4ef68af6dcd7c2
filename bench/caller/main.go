// Command caller sends the load of one turn of bench/clients through Tally's Go client. It is a
// program of its own, so that it can also be built with the client of an older commit.
//
// It prints a load.Report after the warm-up and another after the turn, and exits when its standard
// input ends.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"runtime/pprof"
	"strconv"
	"time"

	"tally/client"
	"tally/internal/launch/load"
)

type settings struct {
	goroutines, groups     int
	spread                 int
	reads, unbatched       bool
	coalescing             time.Duration
	warmup, duration       time.Duration
	caFile, token, profile string
}

func main() {
	var s settings
	flag.IntVar(&s.goroutines, "goroutines", 1, "calls in flight")
	flag.IntVar(&s.groups, "groups", 1, "groups to call")
	flag.BoolVar(&s.reads, "reads", false, "read instead of changing")
	flag.BoolVar(&s.unbatched, "unbatched", false, "send a request for each call")
	flag.DurationVar(&s.coalescing, "coalescing", 0, "call Counter.Add, with this window for coalescing")
	flag.IntVar(&s.spread, "spread", 0, "call Counter.Add for one of so many counters in a group")
	flag.DurationVar(&s.warmup, "warmup", time.Second, "length of the warm-up")
	flag.DurationVar(&s.duration, "time", time.Second, "length of the turn")
	flag.StringVar(&s.caFile, "ca-file", "", "CA of the nodes, if they use TLS")
	flag.StringVar(&s.token, "token", "", "token for nodes with TLS")
	flag.StringVar(&s.profile, "profile", "", "file for a CPU profile")
	flag.Parse()
	if flag.NArg() == 0 {
		log.Fatal("name the nodes after the flags, or use scripts/bench.sh clients")
	}
	if err := s.run(flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func (s *settings) run(endpoints []string) (err error) {
	var options []client.Option
	if s.caFile != "" {
		options = append(options, client.WithCAFile(s.caFile), client.WithToken(s.token))
	}
	if s.unbatched {
		options = append(options, client.WithoutSharing())
	}
	if s.coalescing > 0 {
		options = append(options, client.WithCoalescing(s.coalescing))
	}
	c, err := client.New(endpoints, options...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if s.profile != "" {
		file, err := os.Create(s.profile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the program, too
	}()
	for _, duration := range []time.Duration{s.warmup, s.duration} {
		report, err := load.Run(ctx, load.Config{Workers: s.goroutines, Duration: duration, Drain: 5 * time.Second, Classify: error.Error, Call: s.call(c)})
		if err := errors.Join(err, json.NewEncoder(os.Stdout).Encode(report)); err != nil {
			return err
		}
	}
	<-ctx.Done() // the parent reads the CPU time meanwhile
	return nil
}

// call returns the call of a random group. The IDs are those of groupID and spreadID in bench/clients.
func (s *settings) call(c *client.Client) func(context.Context, int) error {
	return func(ctx context.Context, _ int) (err error) {
		group := string(strconv.AppendInt([]byte("group"), int64(1_000_000+rand.IntN(s.groups)), 10))
		switch {
		case s.reads:
			_, err = c.Get(ctx, group)
		case s.spread > 0:
			_, err = c.Counter("spread-"+group, "likes"+strconv.Itoa(rand.IntN(s.spread))).Add(ctx, 1)
		case s.coalescing > 0:
			_, err = c.Counter(group, "likes").Add(ctx, 1)
		default:
			_, err = c.Increase(ctx, group, map[string]int64{"likes": 1})
		}
		return err
	}
}
