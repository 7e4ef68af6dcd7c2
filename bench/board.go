package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/rig"
	"tally/bench/internal/wire"
	"tally/counter"
	"tally/internal/launch"
)

// board is a leaderboard that can be stored in three ways: as the contributions to a counter, as
// groups in a ranking, and as a sorted set of Redis. Its values are between 1 and 1,000.
type board struct {
	size int
	id   func(number int) string
}

const rankingPath = "/v1/rankings/busiest"

func shortID(number int) string { return fmt.Sprintf("user:%07d", number) }

func uuid(number int) string {
	random := rand.NewPCG(uint64(number), 0)
	high, low := random.Uint64(), random.Uint64()
	return fmt.Sprintf("%08x-%04x-%04x-%04x-%012x", high>>32, uint16(high>>16), uint16(high), low>>48, low&(1<<48-1))
}

// fill sends all entries in batches, in no order, as users would. format has the ID and the value
// of an entry as its arguments. There are no idempotency keys, which would take memory too.
func (b board) fill(ctx context.Context, addr, format string, batch func(entries []string) []byte, read func(*bufio.Reader) error) error {
	const prime = 2654435761 // greater than any size, so each number occurs once
	senders, ctx := errgroup.WithContext(ctx)
	send := wire.Over([]string{addr}, filledBatches, func(first int) []byte {
		entries := make([]string, min(counter.BatchOperationsMax, b.size-first))
		for i := range entries {
			entries[i] = fmt.Sprintf(format, b.id(int(uint64(first+i)*prime%uint64(b.size))), 1+rand.IntN(1000))
		}
		return batch(entries)
	}, read)
	senders.SetLimit(filledBatches)
	for first := 0; first < b.size; first += counter.BatchOperationsMax {
		senders.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return send(ctx, first)
		})
	}
	return senders.Wait()
}

func (b board) contribute(ctx context.Context, n *launch.Node) error {
	return b.fill(ctx, n.HTTPAddr, `{"op":"contribute","group":"stream","user":"%s","counters":{"gifts":%d}}`, batchRequest, wire.ReadHTTP)
}

func (b board) setGroups(ctx context.Context, n *launch.Node) error {
	return b.fill(ctx, n.HTTPAddr, `{"op":"set","group":"%s","counters":{"viewers":%d}}`, batchRequest, wire.ReadHTTP)
}

func (b board) addMembers(ctx context.Context, n *launch.Node) error {
	return b.fill(ctx, n.RedisAddr, "%[2]d %[1]s", func(members []string) []byte {
		return []byte("ZADD board " + strings.Join(members, " ") + "\r\n")
	}, wire.ReadRedis)
}

// rankGroups declares a ranking of the groups, and waits until it is built.
func (b board) rankGroups(ctx context.Context, n *launch.Node) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	declare := overHTTP(func(int) []byte {
		return wire.HTTPRequest(http.MethodPut, rankingPath, `{"prefix":"","key":"viewers"}`)
	})
	if err := declare(1, n.HTTPAddr)(ctx, 0); err != nil {
		return err
	}
	return b.awaitRankings(ctx, n)
}

// awaitRankings waits until the node has built its ranking, if it has one.
func (b board) awaitRankings(ctx context.Context, n *launch.Node) error {
	for {
		var list struct{ Rankings []counter.RankingStatus }
		body, err := rig.Get(ctx, n.URL()+"/v1/rankings")
		if err := errors.Join(err, json.Unmarshal(body, &list)); err != nil || len(list.Rankings) == 0 {
			return err
		}
		switch r := list.Rankings[0]; {
		case r.Ready && r.Count != b.size:
			return fmt.Errorf("the ranking has %d entries instead of %d", r.Count, b.size)
		case r.Ready:
			return nil
		}
		if err := rig.Sleep(ctx, startInterval); err != nil {
			return err
		}
	}
}
