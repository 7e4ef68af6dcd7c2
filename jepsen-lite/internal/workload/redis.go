package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"tally/jepsen-lite/history"
)

// counted is the Redis workload. It increases and reads counters, and calls rate limiters. Redis
// replies have no revisions, so every change increases the counter "n", whose value tells the
// checker which change a read saw.
type counted struct {
	groups   *groups
	limiters limiters
}

func (w *counted) turn(ctx context.Context, c *client) {
	op := history.Op{Kind: history.Increase, Via: pick(c.random, []history.Via{history.Script, history.Script, history.Watch})}
	switch c.random.IntN(8) {
	case 0, 1, 2, 3:
		op.Parts = []history.Part{w.limiters.call()}
	case 4: // it has conflicts with plain changes, and never reaches its limit
		op.Parts = []history.Part{limitedIncrease(w.groups.one(c.lane), limitMax)}
	default:
		op = plainRequest(c.random, w.groups.one(c.lane))
	}
	if !op.Kind.IsRead() && c.random.IntN(2) == 0 {
		op.Key = uuidv7(time.Now(), c.random)
	}
	if _, reply := c.do(ctx, op); reply.Code == "out_of_bounds" {
		w.limiters.refused(op.Parts[0].Group)
	}
}

// plainRequest returns a request that needs no transaction on the leader.
func plainRequest(random *rand.Rand, group string) history.Op {
	one := history.Part{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: "n", Value: 1}}, Inherit: true}
	other := history.Part{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: "k", Value: int64(random.IntN(9) - 4)}}, Inherit: true}
	switch random.IntN(5) {
	case 0, 1:
		return history.Op{Kind: history.Read, Parts: []history.Part{{Kind: history.Read, Group: group}}}
	case 2, 3:
		return history.Op{Kind: history.Batch, Parts: []history.Part{one, other, one}}
	}
	return history.Op{Kind: history.Increase, Parts: []history.Part{one}}
}

// silent discards the log of go-redis. It would report every node that a fault has stopped.
type silent struct{}

func (silent) Printf(context.Context, string, ...any) {}

// SilenceRedis disables the process-wide logger of go-redis.
func SilenceRedis() { redis.SetLogger(silent{}) }

// exchangeRedis sends a request over a connection of its own. The name of the connection is the
// request ID in the log. A batch is sent as a transaction if it has an idempotency key, and
// otherwise as a pipeline.
func (c *client) exchangeRedis(ctx context.Context, id uint64, op *history.Op) (history.Transport, history.Reply) {
	pool := redis.NewClient(&redis.Options{Addr: c.node.Redis, DialTimeout: dialTimeout, DialerRetries: 1, MaxRetries: -1, ReadTimeout: c.timeout, DisableIdentity: true})
	conn := pool.Conn() // a pool would replace a broken connection, and so lose its WATCH
	defer func() { _, _ = conn.Close(), pool.Close() }()
	commands := conn.Pipeline()
	commands.Do(ctx, "CLIENT", "SETNAME", id)
	switch op.Via {
	case history.Script:
		return limitWithScript(ctx, commands, op)
	case history.Watch:
		return limitWithWatch(ctx, commands, op)
	}
	transaction := op.Key != "" && op.Kind == history.Batch
	if transaction {
		commands.Do(ctx, "MULTI")
	}
	var replies []*redis.Cmd
	for _, part := range op.Parts {
		if op.Kind == history.Read {
			replies = append(replies, commands.Do(ctx, "HGETALL", part.Group))
			continue
		}
		change := part.Counters[0]
		words := []any{"HINCRBY", part.Group, change.Key, change.Value}
		if !transaction {
			words = once(op, words...)
		}
		replies = append(replies, commands.Do(ctx, words...))
	}
	if transaction {
		replies = []*redis.Cmd{commands.Do(ctx, once(op, "EXEC")...)}
	}
	if _, err := commands.Exec(ctx); err != nil {
		return redisFailure(err)
	}
	return history.Answered, redisReply(op, replies)
}

// once adds the idempotency key of a request to a command, if there is one.
func once(op *history.Op, words ...any) []any {
	if op.Key == "" {
		return words
	}
	return append([]any{"TALLY.ONCE", op.Key}, words...)
}

// redisFailure returns the outcome of a request that failed.
func redisFailure(err error) (history.Transport, history.Reply) {
	refusal, answered := errors.AsType[redis.Error](err)
	if !answered {
		return transportOf(err), history.Reply{Error: err.Error()}
	}
	word, _, _ := strings.Cut(refusal.Error(), " ")
	return history.Answered, history.Reply{Status: http.StatusServiceUnavailable, Code: word, Definite: word != "UNKNOWN", Error: err.Error()}
}

func redisReply(op *history.Op, replies []*redis.Cmd) history.Reply {
	reply := history.Reply{Status: http.StatusOK, NoRevision: true}
	if op.Kind == history.Read {
		outcome := history.Outcome{Group: op.Parts[0].Group}
		fields, _ := replies[0].Val().(map[any]any)
		for key, value := range fields {
			number, err := parseValue(value)
			reply.Malformed = reply.Malformed || err != nil
			outcome.Counters = append(outcome.Counters, history.Counter{Key: key.(string), Value: number})
		}
		history.SortCounters(outcome.Counters)
		reply.Outcomes = []history.Outcome{outcome}
		return reply
	}
	var values []any
	for _, one := range replies {
		if list, several := one.Val().([]any); several {
			values = list
		} else {
			values = append(values, one.Val())
		}
	}
	if reply.Malformed = len(values) != len(op.Parts); reply.Malformed {
		return reply
	}
	for i, part := range op.Parts {
		value, isNumber := values[i].(int64)
		reply.Malformed = reply.Malformed || !isNumber
		reply.Outcomes = append(reply.Outcomes, history.Outcome{Group: part.Group, Counters: []history.Counter{{Key: part.Counters[0].Key, Value: value}}})
	}
	return reply
}

func parseValue(value any) (int64, error) {
	text, _ := value.(string)
	return strconv.ParseInt(text, 10, 64)
}
