package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"tally/bench/internal/rig"
	"tally/bench/internal/wire"
	"tally/client"
	"tally/internal/launch"
	"tally/internal/launch/load"
)

// quietTime separates the writes whose delay is measured. It exceeds --watch-interval, so that a node
// never holds a response back for the next event.
const quietTime = 25 * time.Millisecond

const watchedGroup = "watched"

func (r *room) followerJobs() []job {
	return []job{{
		name: "watch-1", what: "from a write to one long poll on a follower, or one subscriber on a replica",
		tally: r.watchDelay(1, r.poll, r.writeTally), redis: r.watchDelay(1, r.subscribe, r.publish),
	}, {
		name: "watch-1000", what: "from a write to the last of 1,000 such watchers",
		tally: r.watchDelay(1000, r.poll, r.writeTally), redis: r.watchDelay(1000, r.subscribe, r.publish),
	}, {
		name: "write-read", what: "a write and then a read, on a follower or on the primary",
		tally: r.writeAndReadTally, redis: r.writeAndReadRedis,
	}, {
		name: "restart", what: "from killing a follower or a replica until it serves current data",
		tally: r.restartFollower, redis: r.restartReplica,
	}}
}

func (r *room) follower(ctx context.Context) (*launch.Node, error) {
	leader, err := r.tally.tally.Leader(ctx)
	return r.tally.Nodes[(leader+1)%len(r.tally.Nodes)], err
}

// A watcher calls heard when it has started, and then after each write. It runs until ctx ends.
type watcher func(ctx context.Context, heard func()) error

// watchDelay returns a turn that measures the time from the start of a write until all watchers have it.
func (r *room) watchDelay(count int, prepare func(context.Context) (watcher, error), write func(context.Context) error) turn {
	return func(ctx context.Context) (load.Report, error) {
		watch, err := prepare(ctx)
		if err != nil {
			return load.Report{}, err
		}
		var watchers sync.WaitGroup
		defer watchers.Wait()
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		heard := make(chan struct{}, count)
		for range count {
			watchers.Go(func() { stop(watch(ctx, func() { heard <- struct{}{} })) })
		}
		awaitAll := func() error {
			for range count {
				select {
				case <-heard:
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			}
			return nil
		}
		if err := awaitAll(); err != nil {
			return load.Report{}, err
		}
		// Redis tells its subscribers before the write is durable, so the write's response does not count.
		var writes sync.WaitGroup
		defer writes.Wait()
		// Each watcher needs time for its next poll.
		return timeCalls(ctx, 1, r.duration, quietTime+time.Duration(count)*200*time.Microsecond, func(ctx context.Context) error {
			writes.Go(func() {
				if err := write(ctx); err != nil {
					stop(err)
				}
			})
			return awaitAll()
		})
	}
}

func (r *room) writeTally(ctx context.Context) error {
	_, err := r.tallyClient.Counter(watchedGroup, "likes").Add(ctx, 1)
	return err
}

func (r *room) poll(ctx context.Context) (watcher, error) {
	follower, err := r.follower(ctx)
	return func(ctx context.Context, heard func()) error {
		var page struct {
			Cursor string     `json:"cursor"`
			Events []struct{} `json:"events"`
		}
		readPage := wire.ReadHTTPWith(func(body io.Reader) error { return json.UnmarshalRead(body, &page) })
		connection := wire.Connection{Addr: follower.HTTPAddr}
		for position := ""; ; position = "?cursor=" + page.Cursor {
			request := wire.HTTPRequest(http.MethodGet, "/v1/groups/"+watchedGroup+"/watch"+position, "")
			if err := connection.Send(ctx, request, readPage); err != nil {
				return err
			}
			if len(page.Events) > 0 {
				heard()
			}
		}
	}, err
}

func (r *room) publish(ctx context.Context) error {
	pipeline := increases(ctx, r.redisClient, []string{watchedGroup})
	pipeline.Publish(ctx, watchedGroup, "likes")
	return execDurably(ctx, pipeline, 1, true)
}

func (r *room) subscribe(context.Context) (watcher, error) {
	return func(ctx context.Context, heard func()) error {
		connection := wire.Connection{Addr: r.redis.Nodes[1].RedisAddr}
		for request := wire.RedisCommand("SUBSCRIBE", watchedGroup); ; request = nil {
			if err := connection.Send(ctx, request, wire.ReadRedis); err != nil { // the first message is a confirmation
				return err
			}
			heard()
		}
	}, nil
}

func (r *room) writeAndReadTally(ctx context.Context) (load.Report, error) {
	follower, err := r.follower(ctx)
	if err != nil {
		return load.Report{}, err
	}
	c, err := client.New([]string{follower.URL()}, client.WithoutDiscovery())
	if err != nil {
		return load.Report{}, err
	}
	defer func() { _ = c.Close() }()
	likes := c.Counter(watchedGroup, "likes")
	return timeCalls(ctx, 1, r.duration, 0, func(ctx context.Context) error {
		if _, err := likes.Add(ctx, 1); err != nil {
			return err
		}
		_, err := likes.Get(ctx)
		return err
	})
}

func (r *room) writeAndReadRedis(ctx context.Context) (load.Report, error) {
	return timeCalls(ctx, 1, r.duration, 0, func(ctx context.Context) error {
		return errors.Join(r.redis.loneChange(ctx, watchedGroup), r.redis.read(ctx, watchedGroup))
	})
}

func (r *room) restartFollower(ctx context.Context) (load.Report, error) {
	follower, err := r.follower(ctx)
	if err != nil {
		return load.Report{}, err
	}
	return restart(ctx, follower, func(ctx context.Context) error { return r.tally.tally.Read(ctx, follower) })
}

func (r *room) restartReplica(ctx context.Context) (load.Report, error) {
	node := r.redis.Nodes[1]
	return restart(ctx, node, func(ctx context.Context) error {
		// A client that has failed to connect would wait before it tries again.
		replica := redis.NewClient(&redis.Options{Addr: node.RedisAddr, MaxRetries: -1, DialerRetries: 1})
		defer func() { _ = replica.Close() }()
		info, err := replica.Info(ctx, "replication").Result()
		if err == nil && !strings.Contains(info, "master_link_status:up") {
			err = errors.New("the replica has not caught up")
		}
		return err
	})
}

func restart(ctx context.Context, n *launch.Node, serves func(context.Context) error) (load.Report, error) {
	return timeOnce(ctx, 1, func(ctx context.Context) error {
		if err := errors.Join(n.Kill(), n.Start()); err != nil {
			return err
		}
		return rig.Until(ctx, serves, n)
	})
}
