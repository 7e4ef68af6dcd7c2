package main

import (
	"context"
	"encoding/csv"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"tally/bench/internal/turns"
	"tally/internal/launch/load"
)

// redisWork is a load of redis-benchmark. It yields one table.
type redisWork struct {
	connections, pipeline int
	// command may contain __rand_int__, which becomes one of 1,000 numbers.
	command []string
}

func (w redisWork) String() string {
	return fmt.Sprintf("%s-%dx%d", strings.ToLower(w.command[0]), w.connections, w.pipeline)
}

func redisWorks() []redisWork {
	hincrby := []string{"HINCRBY", "group:__rand_int__", "likes", "1"}
	const key = "count:__rand_int__"
	return []redisWork{
		{1, 1, hincrby}, {64, 1, hincrby}, {256, 1, hincrby}, {512, 1, hincrby}, {64, 16, hincrby}, {64, 64, hincrby},
		{64, 1, []string{"INCR", key}}, {64, 1, []string{"SET", key, "1", "EX", "60"}}, {64, 1, []string{"GET", key}},
	}
}

// redisClients compares three nodes of Tally with one Redis that syncs each change. The program
// redis-benchmark calls both.
func (b *bench) redisClients(ctx context.Context) error {
	chosen, err := choose(redisWorks(), b.works)
	if err != nil {
		return err
	}
	b.redisPort = true
	systems, err := b.tallies(ctx)
	if err != nil {
		return err
	}
	var redis *target
	if b.wants("redis") {
		if redis, err = b.redis(ctx); err != nil {
			return err
		}
		systems = append(systems, redis)
	}
	for _, w := range chosen {
		var contenders []turns.Contender
		for _, s := range systems {
			cpu := &turns.Costs{}
			contenders = append(contenders, turns.Contender{Name: s.Name, Reference: s.Reference || s == redis, Costs: cpu, Turn: w.turns(s, b.duration, cpu)})
		}
		title := fmt.Sprintf("%s: %s over %d connections, %d in each pipeline", w, w.command[0], w.connections, w.pipeline)
		if err := b.compare(ctx, title, contenders); err != nil {
			return err
		}
		if err := b.profileLeader(ctx, w.String(), systems[0], contenders[0]); err != nil {
			return err
		}
	}
	return nil
}

// turns returns a function that sends the load to the leader of s for about duration.
// redis-benchmark takes a number of requests, which follows from the rate of the previous turn, or
// of a short trial.
func (w redisWork) turns(s *target, duration time.Duration, cpu *turns.Costs) func(context.Context) (load.Report, error) {
	var last load.Report
	return func(ctx context.Context) (load.Report, error) {
		leader, err := s.leader(ctx)
		if err != nil {
			return load.Report{}, err
		}
		addr, inFlight := s.Nodes[leader].RedisAddr, w.connections*w.pipeline
		if last.PerSecond == 0 {
			if last, err = w.run(ctx, addr, 50*inFlight); err != nil {
				return last, err
			}
		}
		requests := max(1, int(last.PerSecond*duration.Seconds())/inFlight) * inFlight
		last, err = withLeaderCPU(cpu, s.Nodes[leader], func() (load.Report, int, error) {
			report, err := w.run(ctx, addr, requests)
			return report, requests, err
		})
		return last, err
	}
}

func (w redisWork) run(ctx context.Context, addr string, requests int) (load.Report, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return load.Report{}, err
	}
	command := exec.CommandContext(ctx, "redis-benchmark", append([]string{
		"--csv", "-h", host, "-p", port, "-c", strconv.Itoa(w.connections), "-P", strconv.Itoa(w.pipeline),
		"-n", strconv.Itoa(requests), "-r", strconv.Itoa(groups),
	}, w.command...)...)
	out, err := command.Output()
	if err != nil {
		return load.Report{}, fmt.Errorf("redis-benchmark: %w", err)
	}
	return parseRedisBenchmark(string(out))
}

// parseRedisBenchmark reads a line with the titles of the columns and one with their values.
func parseRedisBenchmark(out string) (load.Report, error) {
	report := load.Report{Acknowledged: 1}
	lines, err := csv.NewReader(strings.NewReader(out)).ReadAll()
	if err != nil || len(lines) != 2 {
		return report, fmt.Errorf("redis-benchmark printed %q", out)
	}
	found := 0
	for i, title := range lines[0] {
		value, err := strconv.ParseFloat(lines[1][i], 64)
		milliseconds := time.Duration(value * float64(time.Millisecond))
		switch title {
		case "rps":
			report.PerSecond = value
		case "p50_latency_ms":
			report.Latency.P50 = milliseconds
		case "p99_latency_ms":
			report.Latency.P99 = milliseconds
		default:
			continue
		}
		if err != nil {
			return report, err
		}
		found++
	}
	if found != 3 || report.PerSecond == 0 {
		return report, fmt.Errorf("redis-benchmark printed %q", out)
	}
	return report, nil
}
