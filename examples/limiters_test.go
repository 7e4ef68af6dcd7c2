package examples

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/ulule/limiter/v3"
	store "github.com/ulule/limiter/v3/drivers/store/redis"

	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
)

// allow reports whether a rate limiter admits a call.
type allow func(key string, limit int64, window time.Duration) bool

// library is a rate limiter that was written for Redis.
type library struct {
	name     string
	database int
	prefix   string // that it adds to keys
	connect  func(ctx context.Context, t *testing.T, addr string) allow
}

// TestLimiters runs rate limiters with their default settings, one on each node. Those for Node.js
// are in sdk/js/test/live/limiters.test.js.
func TestLimiters(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c := openCluster(ctx, t)
	t.Run("go", func(t *testing.T) {
		c.checkLimiters(ctx, t, library{name: "ulule", prefix: "limiter:", connect: ulule}, library{name: "rails", connect: rails})
	})
	t.Run("python", func(t *testing.T) {
		python, programs := pythonWithDjango(ctx, t), map[string]func(string) string{}
		for _, n := range c.nodes {
			programs[n.RedisAddr] = recipetest.Start(ctx, t, python, "testdata/limiters.py", n.RedisAddr)
		}
		libraries := []library{{name: "django", database: 1, prefix: ":1:"}, {name: "pipeline"}, {name: "hash_pipeline"}, {name: "watch"}}
		for i, l := range libraries {
			libraries[i].connect = func(_ context.Context, _ *testing.T, addr string) allow {
				return func(key string, limit int64, window time.Duration) bool {
					return programs[addr](fmt.Sprintf("%s %s %d %.0f", l.name, key, limit, window.Seconds())) == "allowed"
				}
			}
		}
		c.checkLimiters(ctx, t, libraries...)
	})
}

func (c *cluster) checkLimiters(ctx context.Context, t *testing.T, libraries ...library) {
	for _, l := range libraries {
		var limiters []allow
		for _, n := range c.nodes {
			limiters = append(limiters, l.connect(ctx, t, n.RedisAddr))
		}
		reader := newRedisClient(t, &redis.Options{Addr: c.nodes[0].RedisAddr, DB: l.database})
		key := l.name + strings.Repeat("/a/long/path", 15) // too long for a group ID

		const limit = 20
		var admitted atomic.Int64
		var running sync.WaitGroup
		for _, allow := range limiters {
			running.Go(func() {
				for range limit {
					if allow(key, limit, time.Hour) {
						admitted.Add(1)
					}
				}
			})
		}
		running.Wait()
		if admitted.Load() != limit {
			t.Fatalf("%s admitted %d calls, not %d", l.name, admitted.Load(), limit)
		}
		if ttl, err := reader.TTL(ctx, l.prefix+key).Result(); err != nil || ttl < time.Hour-timeout || ttl > time.Hour {
			t.Fatalf("the key of %s expires in %v, not in an hour: %v", l.name, ttl, err)
		}

		key += "/short"
		first := limiters[1](key, 1, time.Second)
		await.True(t, "the key of "+l.name+" to expire", func() bool {
			count, err := reader.Exists(ctx, l.prefix+key).Result()
			return err == nil && count == 0
		})
		if next := limiters[2](key, 1, time.Second); !first || !next {
			t.Errorf("%s admitted the first calls of two windows: %t and %t", l.name, first, next)
		}
	}
}

func newRedisClient(t *testing.T, options *redis.Options) *redis.Client {
	client := redis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func ulule(ctx context.Context, t *testing.T, addr string) allow {
	s, err := store.NewStore(newRedisClient(t, &redis.Options{Addr: addr}))
	if err != nil {
		t.Fatal(err)
	}
	return func(key string, limit int64, window time.Duration) bool {
		state, err := limiter.New(s, limiter.Rate{Limit: limit, Period: window}).Get(ctx, key)
		if err != nil {
			t.Error(err)
		}
		return !state.Reached
	}
}

// rails sends the commands of rate_limit in Rails 8 with RedisCacheStore. It chooses them by the
// version of the server.
func rails(ctx context.Context, t *testing.T, addr string) allow {
	client := newRedisClient(t, &redis.Options{Addr: addr, Protocol: 2})
	if info, err := client.Info(ctx, "server").Result(); !regexp.MustCompile(`(?m)^redis_version:[7-9]\.`).MatchString(info) {
		t.Fatalf("Rails would not send EXPIRE NX to this server: %q, %v", info, err)
	}
	return func(key string, limit int64, window time.Duration) bool {
		commands := client.Pipeline()
		count := commands.IncrBy(ctx, key, 1)
		commands.ExpireNX(ctx, key, window)
		if _, err := commands.Exec(ctx); err != nil {
			t.Error(err)
		}
		return count.Val() <= limit
	}
}

// pythonWithDjango returns the interpreter beside django-admin, which may be in an environment of
// its own.
func pythonWithDjango(ctx context.Context, t *testing.T) string {
	admin, _ := exec.LookPath("django-admin")
	admin, _ = filepath.EvalSymlinks(admin)
	python := filepath.Join(filepath.Dir(admin), "python3")
	if exec.CommandContext(ctx, python, "-c", "import django, redis; assert django.VERSION >= (4,)").Run() != nil {
		need.Missing(t, "Django 4 or newer, or redis-py, is missing")
	}
	return python
}
