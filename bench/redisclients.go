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

	"tally/internal/load"
)

// redisClients compares three nodes of Tally with one Redis that syncs each change. The program
// redis-benchmark calls both.
func (b *bench) redisClients(ctx context.Context) error {
	redis, err := b.redis(ctx)
	if err != nil {
		return err
	}
	contenders := []*redisContender{{name: redis.name, addr: redis.nodes[0].HTTPAddr}}
	for _, logStore := range []string{"boltdb", "wal"} {
		nodes, err := b.newNodes(3, b.program, "--log-level", "warn", "--log-store", logStore)
		if err != nil {
			return err
		}
		ports, err := b.newNodes(len(nodes)) // never started: only their addresses are used
		if err != nil {
			return err
		}
		for i, n := range nodes {
			n.Command = append(n.Command, "--redis-addr", ports[i].HTTPAddr)
		}
		s := tallyOf("tally, "+logStore, nodes)
		if err := s.start(ctx); err != nil {
			return err
		}
		leader, err := s.leader(ctx)
		if err != nil {
			return err
		}
		contenders = append(contenders, &redisContender{name: s.name, addr: ports[leader].HTTPAddr})
	}
	for _, w := range []struct{ connections, pipeline int }{{64, 1}, {256, 1}, {64, 16}, {64, 64}} {
		var turns []contender
		for _, c := range contenders {
			turns = append(turns, contender{c.name, func(ctx context.Context) (load.Report, error) {
				return c.turn(ctx, w.connections, w.pipeline, b.duration)
			}})
		}
		if err := b.compare(ctx, fmt.Sprintf("HINCRBY over %d connections, %d in each pipeline", w.connections, w.pipeline), turns); err != nil {
			return err
		}
	}
	return nil
}

// redisContender is a port that speaks the protocol of Redis.
type redisContender struct{ name, addr string }

// turn runs redis-benchmark for about duration. That tool takes a request count, so a short trial
// run first estimates the throughput.
func (c *redisContender) turn(ctx context.Context, connections, pipeline int, duration time.Duration) (load.Report, error) {
	trial, err := c.run(ctx, connections, pipeline, 100*connections*pipeline)
	if err != nil {
		return trial, err
	}
	return c.run(ctx, connections, pipeline, int(trial.PerSecond*duration.Seconds()))
}

func (c *redisContender) run(ctx context.Context, connections, pipeline, requests int) (load.Report, error) {
	host, port, err := net.SplitHostPort(c.addr)
	if err != nil {
		return load.Report{}, err
	}
	command := exec.CommandContext(ctx, "redis-benchmark", "--csv", "-h", host, "-p", port,
		"-c", strconv.Itoa(connections), "-P", strconv.Itoa(pipeline), "-n", strconv.Itoa(requests), "-r", strconv.Itoa(groups),
		"HINCRBY", "group:__rand_int__", "likes", "1")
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
