package workload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/redis/go-redis/v9"

	"tally/jepsen-lite/history"
)

// The rate limiters of the Redis workload read a counter, compare it with their limit, and write the
// next number. Any stale read would admit a call too many.

const (
	limitMax = 1000
	// refusalsMax is how many calls a limiter refuses before the next one is used.
	refusalsMax = 10
)

// limiters gives all clients the same limiter, until it is exhausted.
type limiters struct {
	groups   *groups
	mu       sync.Mutex
	number   int
	refusals int
	group    string // "" before the first call of a limiter
}

// call returns a call of the current limiter. Short runs reach only the first limits.
func (l *limiters) call() history.Part {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.group == "" {
		l.group = fmt.Sprint("admitted-", l.number)
		l.groups.keep(l.group)
	}
	return limitedIncrease(l.group, []int64{10, 30, limitMax}[l.number%3])
}

func (l *limiters) refused(group string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if group != l.group {
		return
	}
	if l.refusals++; l.refusals == refusalsMax {
		l.number, l.refusals, l.group = l.number+1, 0, ""
	}
}

func limitedIncrease(group string, limit int64) history.Part {
	return history.Part{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: "n", Value: 1}}, Max: &limit}
}

const limiterScript = `
local n = tonumber(redis.call('HGET', KEYS[1], 'n') or 0)
if n >= tonumber(ARGV[1]) then return {0, n} end
redis.call('HSET', KEYS[1], 'n', n + 1)
return {1, n + 1}`

// limitWithScript sends a call of a limiter after the commands that are queued.
func limitWithScript(ctx context.Context, commands redis.Pipeliner, op *history.Op) (history.Transport, history.Reply) {
	part := &op.Parts[0]
	script := commands.Do(ctx, once(op, "EVAL", limiterScript, 1, part.Group, *part.Max)...)
	if _, err := commands.Exec(ctx); err != nil {
		return redisFailure(err)
	}
	pair, err := script.Int64Slice()
	if err != nil || len(pair) != 2 {
		return history.Broken, history.Reply{Malformed: true, Error: script.String()}
	}
	return history.Answered, limiterReply(part, pair[0] == 1, pair[1])
}

// limitWithWatch is limitWithScript with WATCH. A refusal is a transaction that changes nothing.
func limitWithWatch(ctx context.Context, commands redis.Pipeliner, op *history.Op) (history.Transport, history.Reply) {
	part := &op.Parts[0]
	commands.Do(ctx, "WATCH", part.Group)
	read := commands.HGetAll(ctx, part.Group)
	var found struct {
		N int64 `redis:"n"`
	}
	if _, err := commands.Exec(ctx); err != nil {
		return history.NeverSent, history.Reply{Error: err.Error()}
	}
	if err := read.Scan(&found); err != nil {
		return history.NeverSent, history.Reply{Malformed: true, Error: err.Error()}
	}
	commands.Do(ctx, "MULTI")
	admitted := found.N < *part.Max
	if admitted {
		found.N++
		commands.Do(ctx, "HSET", part.Group, "n", found.N)
	}
	commands.Do(ctx, once(op, "EXEC")...)
	if _, err := commands.Exec(ctx); errors.Is(err, redis.Nil) {
		return history.Answered, history.Reply{Status: http.StatusPreconditionFailed, Code: "revision_mismatch", Definite: true}
	} else if err != nil {
		return redisFailure(err)
	}
	return history.Answered, limiterReply(part, admitted, found.N)
}

// limiterReply returns the reply that an increase with a bound gets over HTTP.
func limiterReply(part *history.Part, admitted bool, n int64) history.Reply {
	counters := []history.Counter{{Key: "n", Value: n}}
	if admitted {
		return history.Reply{Status: http.StatusOK, NoRevision: true, Outcomes: []history.Outcome{{Group: part.Group, Counters: counters}}}
	}
	return history.Reply{Status: http.StatusConflict, NoRevision: true, Code: "out_of_bounds", Definite: true, Outcomes: []history.Outcome{{Counters: counters}}}
}
