package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"

	"tally/bench/internal/rig"
)

var errNoRedis = errors.New("this benchmark needs redis-server 7.2 or newer in PATH")

func findRedis(ctx context.Context) (program, version string, err error) {
	program = "redis-server"
	if version, err = rig.Execute(ctx, program, "--version"); err != nil {
		return "", "", err
	}
	var major, minor int
	_, number, _ := strings.Cut(version, " v=")
	if _, err := fmt.Sscanf(number, "%d.%d", &major, &minor); err != nil || major < 7 || major == 7 && minor < 2 {
		return "", "", fmt.Errorf("WAITAOF needs version 7.2 or later, and PATH has %s", version)
	}
	return program, version, nil
}

// startRedis starts a primary with two replicas. A change waits until the primary and one replica
// have synced it. Its reads ask no quorum.
func startRedis(ctx context.Context, s *subject) error {
	_, err := s.launchRedis(ctx, increases)
	return err
}

// redisChanges returns a pipeline that increases a counter in each hash.
type redisChanges func(ctx context.Context, c *redis.Client, hashes []string) redis.Pipeliner

// launchRedis returns when both replicas sync the changes of the primary.
func (s *subject) launchRedis(ctx context.Context, changes redisChanges) (_ *redis.Client, err error) {
	if s.Nodes, err = s.rig.NewNodes(3); err != nil {
		return nil, err
	}
	host, primary, _ := net.SplitHostPort(s.Nodes[0].RedisAddr)
	for _, n := range s.Nodes {
		_, port, _ := net.SplitHostPort(n.RedisAddr)
		command := []string{
			s.program, "--bind", host, "--port", port, "--dir", n.DataDir, "--save", "",
			"--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0",
		}
		if port != primary {
			command = append(command, "--replicaof", host, primary)
		}
		if err := os.Mkdir(n.DataDir, 0o700); err != nil {
			return nil, err
		}
		if err := s.rig.Launch(n, command...); err != nil {
			return nil, err
		}
	}
	c := s.connectGoRedis(s.Nodes[0].RedisAddr)
	s.change = func(ctx context.Context, key string) error {
		return execDurably(ctx, changes(ctx, c, []string{key}), 1, false)
	}
	s.changeAll = func(ctx context.Context, keys []string) error {
		return execDurably(ctx, changes(ctx, c, keys), 1, true)
	}
	s.loneChange = func(ctx context.Context, key string) error { return s.changeAll(ctx, []string{key}) }
	// Without further requests, the last callers of a turn would wait up to a second for the replicas'
	// report, and that time would lower the rate of the turn.
	s.flush = func(ctx context.Context) error {
		pipeline := c.Pipeline()
		pipeline.Incr(ctx, "flushes")
		return execDurably(ctx, pipeline, 1, true)
	}
	return c, s.Until(ctx, func(ctx context.Context) error {
		return execDurably(ctx, increases(ctx, c, []string{groupID(0)}), 2, true)
	})
}

// execDurably adds WAITAOF to a pipeline, and sends it.
//
// A replica answers the primary's request for its offset before it syncs. It reports the sync at the
// next request, or else once per second. So a lone caller sends WAIT first, to cause two requests.
func execDurably(ctx context.Context, pipeline redis.Pipeliner, replicas int, lone bool) error {
	if lone {
		pipeline.Do(ctx, "WAIT", replicas, 0)
	}
	pipeline.Do(ctx, "WAITAOF", 1, replicas, 0)
	_, err := pipeline.Exec(ctx)
	return err
}
