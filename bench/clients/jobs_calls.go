package main

import (
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"tally/client"
	"tally/counter"
	"tally/internal/launch/load"
)

// The leaderboard is the contributions to one counter in Tally, and a sorted set in Redis.
const (
	boardGroup = "live"
	boardKey   = "coins"
)

// Beside that leaderboard, which a whole room reads, there are many small ones.
const (
	smallBoardsMax = 10_000
	smallBoardSize = 20
)

func (r *room) smallBoards() int { return min(r.size, smallBoardsMax) }

func smallBoardID(number int) string { return "board" + strconv.Itoa(1_000_000+number) }

func (r *room) fillTally(ctx context.Context) error {
	for first := 0; first < r.size; first += counter.BatchOperationsMax {
		operations := make([]counter.Operation, min(r.size-first, counter.BatchOperationsMax))
		for i := range operations {
			operations[i] = client.OpContribute(boardGroup, userID(first+i), map[string]int64{boardKey: coinsOf(first + i)})
		}
		if _, err := r.tallyClient.Batch(ctx, operations); err != nil {
			return err
		}
	}
	var operations []counter.Operation
	for i := range r.smallBoards() * smallBoardSize {
		operations = append(operations, client.OpContribute(smallBoardID(i/smallBoardSize), userID(i), map[string]int64{boardKey: coinsOf(i)}))
	}
	for batch := range slices.Chunk(operations, counter.BatchOperationsMax) {
		if _, err := r.tallyClient.Batch(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

func (r *room) fillRedis(ctx context.Context) error {
	for first := 0; first < r.size; first += counter.BatchOperationsMax {
		pipeline := r.redisClient.Pipeline()
		for i := first; i < min(r.size, first+counter.BatchOperationsMax); i++ {
			pipeline.HSet(ctx, groupID(i), "likes", 1, "views", 1)
			pipeline.ZAdd(ctx, boardGroup, redis.Z{Member: userID(i), Score: float64(coinsOf(i))})
		}
		if _, err := pipeline.Exec(ctx); err != nil {
			return err
		}
	}
	pipeline := r.redisClient.Pipeline()
	for i := range r.smallBoards() * smallBoardSize {
		pipeline.ZAdd(ctx, smallBoardID(i/smallBoardSize), redis.Z{Member: userID(i), Score: float64(coinsOf(i))})
	}
	if _, err := pipeline.Exec(ctx); err != nil {
		return err
	}
	for _, script := range []*redis.Script{giftScript, likeScript, holdScript, confirmScript} {
		if err := script.Load(ctx, r.redisClient).Err(); err != nil {
			return err
		}
	}
	return r.redis.flush(ctx)
}

func coinsOf(user int) int64 { return int64(1 + user*7919%1000) }

func (r *room) readJobs() []job {
	tallyTop := func(ctx context.Context, board string) error {
		_, err := r.tallyClient.Contributors(ctx, board, boardKey, counter.RankQuery{Limit: 10})
		return err
	}
	redisTop := func(ctx context.Context, board string) error {
		return r.redisClient.ZRevRangeWithScores(ctx, board, 0, 9).Err()
	}
	smallBoard := func(n int) string { return smallBoardID(r.spread(n) % r.smallBoards()) }
	return []job{{
		name: "top-ten", what: "the top of one leaderboard",
		tally: r.concurrently(func(ctx context.Context, _ int) error { return tallyTop(ctx, boardGroup) }),
		redis: r.concurrently(func(ctx context.Context, _ int) error { return redisTop(ctx, boardGroup) }),
	}, {
		name: "top-ten-many", what: "the tops of up to 10,000 leaderboards",
		tally: r.concurrently(func(ctx context.Context, n int) error { return tallyTop(ctx, smallBoard(n)) }),
		redis: r.concurrently(func(ctx context.Context, n int) error { return redisTop(ctx, smallBoard(n)) }),
	}, {
		name: "top-ten-alone", what: "the top of one leaderboard, for a single caller",
		tally: r.alone(func(ctx context.Context, _ int) error { return tallyTop(ctx, boardGroup) }),
		redis: r.alone(func(ctx context.Context, _ int) error { return redisTop(ctx, boardGroup) }),
	}, {
		name: "own-rank", what: "a user's rank",
		tally: r.concurrently(func(ctx context.Context, n int) error {
			_, err := r.tallyClient.Contributors(ctx, boardGroup, boardKey, counter.RankQuery{Limit: 1, Around: userID(r.spread(n))})
			return err
		}),
		redis: r.concurrently(func(ctx context.Context, n int) error {
			return r.redisClient.ZRevRankWithScore(ctx, boardGroup, userID(r.spread(n))).Err()
		}),
	}, {
		name: "own-like", what: "a user's contribution",
		tally: r.concurrently(func(ctx context.Context, n int) error {
			_, err := r.tallyClient.Contributions(ctx, boardGroup, userID(r.spread(n)))
			return err
		}),
		redis: r.concurrently(func(ctx context.Context, n int) error {
			return r.redisClient.ZScore(ctx, boardGroup, userID(r.spread(n))).Err()
		}),
	}}
}

// The scripts do what Tally does for the same job, except that they store no idempotency key.
var (
	// giftScript takes a payment's ID, a wallet and the leaderboard, and then the user.
	giftScript = redis.NewScript(`
if not redis.call('SET', KEYS[1], 1, 'NX', 'EX', 3600) then return 0 end
redis.call('HINCRBY', KEYS[2], 'views', -1)
redis.call('ZINCRBY', KEYS[3], 1, ARGV[1])
return redis.call('HINCRBY', KEYS[3] .. ':total', 'coins', 1)`)
	// likeScript takes a group, and then the user.
	likeScript = redis.NewScript(`
return redis.call('HINCRBY', KEYS[1], 'likes', redis.call('SADD', KEYS[1] .. ':likes', ARGV[1]))`)
	// holdScript takes a group, and then the hold's ID and its deadline.
	holdScript = redis.NewScript(`
redis.call('HSET', KEYS[1] .. ':holds', ARGV[1], 1)
redis.call('ZADD', 'deadlines', ARGV[2], KEYS[1] .. ' ' .. ARGV[1])
return redis.call('HINCRBY', KEYS[1], 'seats', 1)`)
	// confirmScript takes a group, and then the hold's ID.
	confirmScript = redis.NewScript(`
redis.call('ZREM', 'deadlines', KEYS[1] .. ' ' .. ARGV[1])
return redis.call('HDEL', KEYS[1] .. ':holds', ARGV[1])`)
)

func (r *room) writeJobs() []job {
	one := func(key string) map[string]int64 { return map[string]int64{key: 1} }
	return []job{{
		name: "gift", what: "a payment that counts once, lowers a wallet and moves the leaderboard",
		tally: r.concurrently(func(ctx context.Context, n int) error {
			wallet := groupID(r.spread(n))
			_, err := r.tallyClient.Batch(ctx, []counter.Operation{
				client.OpOnce(wallet, r.newID(), time.Hour),
				client.OpDecrease(wallet, one("views"), client.Min(math.MinInt64)),
				client.OpIncreaseContribution(boardGroup, userID(r.spread(n)), one(boardKey)),
			})
			return err
		}),
		redis: r.durably(func(ctx context.Context, n int) error {
			return r.runScript(ctx, giftScript, []string{r.newID(), groupID(r.spread(n)), boardGroup}, userID(r.spread(n)))
		}),
	}, {
		name: "like", what: "a like that counts once for each user",
		tally: r.concurrently(func(ctx context.Context, n int) error {
			_, err := r.tallyClient.Contribute(ctx, groupID(r.spread(n)), r.newID(), one("likes"))
			return err
		}),
		redis: r.durably(func(ctx context.Context, n int) error {
			return r.runScript(ctx, likeScript, []string{groupID(r.spread(n))}, r.newID())
		}),
	}, {
		name: "hold", what: "a hold, and then its confirmation",
		tally: r.concurrently(func(ctx context.Context, n int) error {
			group, id := groupID(r.spread(n)), r.newID()
			if _, err := r.tallyClient.Increase(ctx, group, one("seats"), client.Hold(id), client.TTL(time.Hour)); err != nil {
				return err
			}
			_, err := r.tallyClient.Batch(ctx, []counter.Operation{client.OpConfirmHold(group, id)})
			return err
		}),
		redis: r.durably(func(ctx context.Context, n int) error {
			group, id := []string{groupID(r.spread(n))}, r.newID()
			if err := r.runScript(ctx, holdScript, group, id, time.Now().Add(time.Hour).Unix()); err != nil {
				return err
			}
			return r.runScript(ctx, confirmScript, group, id)
		}),
	}}
}

// durably is concurrently for the writes of Redis, whose last calls need a flush.
func (r *room) durably(call func(ctx context.Context, number int) error) turn {
	return func(ctx context.Context) (load.Report, error) { return r.redis.run(ctx, r.closedLoop(call)) }
}

// runScript returns when the primary and a replica have synced the script's writes.
func (r *room) runScript(ctx context.Context, script *redis.Script, keys []string, arguments ...any) error {
	pipeline := r.redisClient.Pipeline()
	script.EvalSha(ctx, pipeline, keys, arguments...)
	return execDurably(ctx, pipeline, 1, false)
}
