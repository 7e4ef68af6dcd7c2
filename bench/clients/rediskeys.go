package main

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/redis/go-redis/v9"
)

// redisWithKeys names the rows in which a change of Redis is safe to retry, like those of Tally.
const redisWithKeys = "redis with idempotency keys"

// increaseOnce receives pairs of a hash and an idempotency key. It stores each result for ten minutes.
// Unlike Tally, it does not check that a repeated key belongs to the same request.
var increaseOnce = redis.NewScript(`
local results = {}
for i = 1, #KEYS, 2 do
	local result = redis.call('GET', KEYS[i + 1])
	if not result then
		result = redis.call('HINCRBY', KEYS[i], 'likes', 1)
		redis.call('SET', KEYS[i + 1], result, 'EX', 600)
	end
	results[#results + 1] = tonumber(result)
end
return results`)

// startRedisWithKeys is startRedis with an idempotency key for each change.
func startRedisWithKeys(ctx context.Context, s *subject) error {
	c, err := s.launchRedis(ctx, increasesWithKeys)
	if err != nil {
		return err
	}
	return increaseOnce.Load(ctx, c).Err()
}

// increasesWithKeys returns a pipeline with one call of increaseOnce for all hashes.
func increasesWithKeys(ctx context.Context, c *redis.Client, hashes []string) redis.Pipeliner {
	keys := make([]string, 0, 2*len(hashes))
	for _, hash := range hashes {
		keys = append(keys, hash, fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()))
	}
	pipeline := c.Pipeline()
	increaseOnce.EvalSha(ctx, pipeline, keys)
	return pipeline
}
