package workload

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"tally/jepsen-lite/history"
)

// counted is the Redis workload. It increases and reads counters, over the Redis protocol if the
// node serves it. Redis replies have no revisions, so every change increases the counter "n", whose
// value tells the checker which change a read saw.
type counted struct{ groups *groups }

func (w *counted) turn(ctx context.Context, c *client) {
	group := w.groups.one(c.lane)
	one := history.Part{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: "n", Value: 1}}}
	other := history.Part{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: "k", Value: int64(c.random.IntN(9) - 4)}}}
	op := history.Op{Kind: history.Increase, Parts: []history.Part{one}}
	switch c.random.IntN(5) {
	case 0, 1:
		op = history.Op{Kind: history.Read, Parts: []history.Part{{Kind: history.Read, Group: group}}}
	case 2, 3:
		op = history.Op{Kind: history.Batch, Parts: []history.Part{one, other, one}}
	}
	if !op.Kind.IsRead() && c.random.IntN(2) == 0 {
		op.Key = uuidv7(time.Now(), c.random)
	}
	c.do(ctx, op)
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
	conn := redis.NewClient(&redis.Options{Addr: c.node.Redis, DialTimeout: dialTimeout, DialerRetries: 1, MaxRetries: -1, ReadTimeout: c.timeout, DisableIdentity: true})
	defer func() { _ = conn.Close() }()
	commands := conn.Pipeline()
	commands.Do(ctx, "CLIENT", "SETNAME", id)
	var once []any
	if op.Key != "" {
		once = []any{"TALLY.ONCE", op.Key}
	}
	transaction := op.Key != "" && op.Kind == history.Batch
	if transaction {
		commands.Do(ctx, "MULTI")
		once = nil
	}
	var replies []*redis.Cmd
	for _, part := range op.Parts {
		if op.Kind == history.Read {
			replies = append(replies, commands.Do(ctx, "HGETALL", part.Group))
			continue
		}
		change := part.Counters[0]
		replies = append(replies, commands.Do(ctx, append(once, "HINCRBY", part.Group, change.Key, change.Value)...))
	}
	if transaction {
		replies = []*redis.Cmd{commands.Do(ctx, "TALLY.ONCE", op.Key, "EXEC")}
	}
	if _, err := commands.Exec(ctx); err != nil {
		return redisFailure(err)
	}
	return history.Answered, redisReply(op, replies)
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
