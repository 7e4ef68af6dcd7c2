package main

import (
	"bufio"
	"context"
	"fmt"
	"math"
	"net/http"

	"tally/bench/internal/wire"
	"tally/internal/launch/load"
)

// The plain jobs send one request for each call through a light client, so they measure the servers. The client
// of net/http would use about as much CPU time as Tally's nodes.

func (r *room) plainReadJobs() []job {
	return []job{{
		name: "top-ten-plain", what: "the top of the leaderboard, with one request for each call",
		tally: r.overHTTP(func(int) []byte {
			return wire.HTTPRequest(http.MethodGet, "/v1/groups/"+boardGroup+"/counters/"+boardKey+"/contributions?limit=10", "")
		}),
		redis: r.overRedis(wire.ReadRedis, func(int) []byte { return wire.RedisCommand("ZREVRANGE", boardGroup, "0", "9", "WITHSCORES") }),
	}}
}

func (r *room) plainWriteJobs() []job {
	const gift = `{"operations":[{"op":"once","group":%[1]q,"id":%[2]q,"ttl":"1h"},` +
		`{"op":"decrease","group":%[1]q,"counters":{"views":1},"min":%[3]d},` +
		`{"op":"increase-contribution","group":%[4]q,"user":%[5]q,"counters":{%[6]q:1}}]}`
	return []job{{
		name: "gift-plain", what: "a gift, with one request for each call",
		tally: r.overHTTP(func(n int) []byte {
			body := fmt.Sprintf(gift, groupID(r.spread(n)), r.newID(), int64(math.MinInt64), boardGroup, userID(r.spread(n)), boardKey)
			return wire.HTTPRequest(http.MethodPost, "/v1/batch", body)
		}),
		redis: r.overRedisDurably(func(n int) []byte {
			return wire.RedisCommand("EVALSHA", giftScript.Hash(), "3", r.newID(), groupID(r.spread(n)), boardGroup, userID(r.spread(n)))
		}),
	}, {
		name: "like-plain", what: "a like, with one request for each call",
		tally: r.overHTTP(func(n int) []byte {
			return wire.HTTPRequest(http.MethodPut, "/v1/groups/"+groupID(r.spread(n))+"/counters/likes/contributions/"+r.newID(), `{"value":1}`)
		}),
		redis: r.overRedisDurably(func(n int) []byte {
			return wire.RedisCommand("EVALSHA", likeScript.Hash(), "1", groupID(r.spread(n)), r.newID())
		}),
	}}
}

// overHTTP returns a turn that sends requests to Tally's leader.
func (r *room) overHTTP(request func(number int) []byte) turn {
	return func(ctx context.Context) (load.Report, error) {
		leader, err := r.tally.tally.Leader(ctx)
		if err != nil {
			return load.Report{}, err
		}
		return r.plainly(ctx, r.tally, wire.Over([]string{r.tally.Nodes[leader].HTTPAddr}, jobCallers, request, wire.ReadHTTP))
	}
}

// overRedis returns a turn that sends requests to the primary.
func (r *room) overRedis(read func(*bufio.Reader) error, request func(number int) []byte) turn {
	return func(ctx context.Context) (load.Report, error) {
		return r.plainly(ctx, r.redis, wire.Over([]string{r.redis.Nodes[0].RedisAddr}, jobCallers, request, read))
	}
}

// overRedisDurably is overRedis for a write, which is done when the primary and a replica have synced it.
func (r *room) overRedisDurably(write func(number int) []byte) turn {
	wait := wire.RedisCommand("WAITAOF", "1", "1", "0")
	readBoth := func(replies *bufio.Reader) error {
		if err := wire.ReadRedis(replies); err != nil {
			return err
		}
		return wire.ReadRedis(replies)
	}
	return r.overRedis(readBoth, func(number int) []byte { return append(write(number), wait...) })
}

func (r *room) plainly(ctx context.Context, system *subject, send wire.Sender) (load.Report, error) {
	ctx, closeConnections := context.WithCancel(ctx)
	defer closeConnections()
	return system.run(ctx, r.closedLoop(send))
}
