package examples

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

var kills = flag.Int("kills", 3, "how many leaders TestRedisClients kills")

// TestRedisClients counts with clients of Redis while leaders are killed. The reply to an
// increase by one is the new value. So a lost change would repeat a reply, and a change that counted
// twice would skip one.
func TestRedisClients(t *testing.T) {
	need.Program(t, "redis-cli")
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c := openCluster(ctx, t)
	all := []*increases{
		{key: "go-redis", once: true, send: c.onceWithGoRedis()},
		{key: "go-redis-plain", send: c.plainWithGoRedis()},
		{key: "go-redis-pipeline", send: c.pipelineWithGoRedis()},
		{key: "go-redis-transaction", send: c.transactionWithGoRedis()},
		{key: "redis-cli", once: true, send: c.onceWithRedisCLI},
	}
	var running sync.WaitGroup
	var stop atomic.Bool
	for _, one := range all {
		for range 2 {
			running.Go(func() {
				for !stop.Load() && ctx.Err() == nil {
					before := one.last.Load()
					one.add(t, before, one.send(ctx, one.key))
				}
			})
		}
	}
	awaitMore(t, all)
	for range *kills {
		c.killLeader(ctx)
		awaitMore(t, all)
		c.restart(ctx)
	}
	stop.Store(true)
	running.Wait()
	reader := c.redisClient(0)
	for _, one := range all {
		value, err := reader.Get(ctx, one.key).Int64()
		if err != nil {
			t.Fatal(err)
		}
		one.check(t, value)
	}
}

// increases are the changes that one kind of client makes to one key.
type increases struct {
	key string
	// send increases the key and returns the replies to the changes that were acknowledged.
	send func(ctx context.Context, key string) (replies []int64)
	// once means that every change is repeated until it is acknowledged, and counts once.
	once bool

	last    atomic.Int64 // the greatest reply
	mu      sync.Mutex
	replies []int64
}

// add records the replies to changes that were sent when before was the greatest reply.
func (i *increases) add(t *testing.T, before int64, replies []int64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.replies = append(i.replies, replies...)
	for _, reply := range replies {
		if reply <= before {
			t.Errorf("%s: a change to %d was acknowledged before a later one to %d was sent", i.key, before, reply)
		}
		i.last.Store(max(i.last.Load(), reply))
	}
}

func (i *increases) count() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return len(i.replies)
}

// awaitMore waits until more changes of each sort have been acknowledged.
func awaitMore(t *testing.T, all []*increases) {
	for _, one := range all {
		before := one.count()
		await.True(t, "more changes of "+one.key, func() bool { return one.count() > before+2 })
	}
}

// check compares the replies with the value at the end.
func (i *increases) check(t *testing.T, value int64) {
	slices.Sort(i.replies)
	t.Logf("%s: %d changes acknowledged, %d counted", i.key, len(i.replies), value)
	if unique := len(slices.Compact(slices.Clone(i.replies))); unique != len(i.replies) {
		t.Errorf("%s: %d acknowledged changes are missing", i.key, len(i.replies)-unique)
	}
	if last := i.replies[len(i.replies)-1]; last > value || i.once && value != int64(len(i.replies)) {
		t.Errorf("%s: the value is %d after %d acknowledged changes, the last to %d", i.key, value, len(i.replies), last)
	}
}

// redisClient returns a client that connects to any node that runs.
func (c *cluster) redisClient(retriesMax int) *redis.Client {
	var next atomic.Int64
	client := redis.NewClient(&redis.Options{MaxRetries: retriesMax, Dialer: func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		for range c.nodes {
			n := c.nodes[int(next.Add(1))%len(c.nodes)]
			if conn, err = new(net.Dialer).DialContext(ctx, network, n.RedisAddr); err == nil {
				break
			}
		}
		return conn, err
	}})
	c.t.Cleanup(func() { c.check(client.Close()) })
	return client
}

func (c *cluster) onceWithGoRedis() func(context.Context, string) []int64 {
	client := c.redisClient(0) // the default: it retries
	return func(ctx context.Context, key string) []int64 {
		return repeat(ctx, func(id string) (int64, error) {
			return client.Do(ctx, "TALLY.ONCE", id, "INCR", key).Int64()
		})
	}
}

func (c *cluster) onceWithRedisCLI(ctx context.Context, key string) []int64 {
	return repeat(ctx, func(id string) (int64, error) {
		host, port, _ := net.SplitHostPort(c.nodes[rand.IntN(len(c.nodes))].RedisAddr)
		reply, err := exec.CommandContext(ctx, "redis-cli", "-h", host, "-p", port, "TALLY.ONCE", id, "INCR", key).Output()
		if err != nil {
			return 0, err
		}
		return strconv.ParseInt(strings.TrimSpace(string(reply)), 10, 64)
	})
}

func (c *cluster) plainWithGoRedis() func(context.Context, string) []int64 {
	client := c.redisClient(-1)
	return func(ctx context.Context, key string) []int64 {
		return acknowledged(client.Incr(ctx, key))
	}
}

func (c *cluster) pipelineWithGoRedis() func(context.Context, string) []int64 {
	client := c.redisClient(-1)
	return func(ctx context.Context, key string) []int64 {
		var sent [10]*redis.IntCmd
		_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error { // each command has its own error
			for i := range sent {
				sent[i] = p.Incr(ctx, key)
			}
			return nil
		})
		return acknowledged(sent[:]...)
	}
}

// transactionWithGoRedis changes two counters by opposite amounts, so every read must see the sum 0.
func (c *cluster) transactionWithGoRedis() func(context.Context, string) []int64 {
	client := c.redisClient(-1)
	return func(ctx context.Context, key string) []int64 {
		var changed *redis.IntCmd
		_, _ = client.TxPipelined(ctx, func(p redis.Pipeliner) error { // changed has the error
			changed = p.HIncrBy(ctx, key, "value", 1)
			p.HIncrBy(ctx, key, "opposite", -1)
			return nil
		})
		var read struct {
			Value    int64 `redis:"value"`
			Opposite int64 `redis:"opposite"`
		}
		if err := client.HGetAll(ctx, key).Scan(&read); err == nil && read.Value+read.Opposite != 0 {
			c.t.Errorf("a read saw half a transaction: %+v", read)
		}
		return acknowledged(changed)
	}
}

func acknowledged(commands ...*redis.IntCmd) (replies []int64) {
	for _, command := range commands {
		if value, err := command.Result(); err == nil {
			replies = append(replies, value)
		}
	}
	return replies
}

// repeat calls increase with the same UUID of version 7 until it is acknowledged.
func repeat(ctx context.Context, increase func(id string) (int64, error)) []int64 {
	ms := time.Now().UnixMilli()
	id := fmt.Sprintf("%08x-%04x-7000-8000-%012x", ms>>16, ms&0xffff, rand.Uint64N(1<<48))
	for ctx.Err() == nil {
		if value, err := increase(id); err == nil {
			return []int64{value}
		}
	}
	return nil
}
