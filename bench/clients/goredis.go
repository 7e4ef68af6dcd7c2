package main

import (
	"context"

	"github.com/redis/go-redis/v9"

	"tally/bench/internal/rig"
)

// throughGoRedis names the rows in which Tally has the client, the pool and the batcher of Redis.
const throughGoRedis = "tally through go-redis"

// startTallyForGoRedis starts Tally, and calls its leader with Redis commands. A change needs no
// WAITAOF, because Tally answers only when a majority has synced it.
func startTallyForGoRedis(ctx context.Context, s *subject) error {
	node, err := s.rig.BuildNode(ctx, "")
	if err != nil {
		return err
	}
	cluster, err := s.rig.StartTally(ctx, rig.TallyConfig{Command: []string{node, "--log-level", "warn"}, Redis: true})
	if err != nil {
		return err
	}
	s.Nodes = cluster.Nodes
	leader, err := cluster.Leader(ctx)
	if err != nil {
		return err
	}
	c := s.connectGoRedis(s.Nodes[leader].RedisAddr)
	s.changeAll = func(ctx context.Context, keys []string) error {
		_, err := increases(ctx, c, keys).Exec(ctx)
		return err
	}
	s.change = func(ctx context.Context, key string) error { return s.changeAll(ctx, []string{key}) }
	return nil
}

// connectGoRedis creates the client, and sets what Redis and Tally have in common.
func (s *subject) connectGoRedis(addr string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: addr, PoolSize: 512}) // a change blocks its connection
	s.close = func() { _ = c.Close() }
	s.batchMode = batched
	s.value = func(ctx context.Context, key string) (int64, error) { return c.HGet(ctx, key, "likes").Int64() }
	s.read = func(ctx context.Context, key string) error { return c.HGet(ctx, key, "likes").Err() }
	return c
}

// increases returns a pipeline with HINCRBY for each key.
func increases(ctx context.Context, c *redis.Client, keys []string) redis.Pipeliner {
	pipeline := c.Pipeline()
	for _, key := range keys {
		pipeline.HIncrBy(ctx, key, "likes", 1)
	}
	return pipeline
}
