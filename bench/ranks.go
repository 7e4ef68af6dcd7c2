package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"tally/bench/internal/turns"
	"tally/internal/launch"
	"tally/internal/launch/load"
)

// rankWork is a table that compares requests to a board. The first one is the reference.
type rankWork struct {
	name     string
	requests []rankRequest
}

func (w rankWork) String() string { return w.name }

// rankRequest is an HTTP request, or a command of Redis if it has no method. In text, {id} becomes
// the ID of a random entry.
type rankRequest struct{ name, method, text string }

const rankConnections = 64

func rankWorks() []rankWork {
	return []rankWork{
		{"changes", []rankRequest{
			{"plain increase", http.MethodPost, "/v1/groups/{id}/counters/likes/increase"},
			{"ranked increase", http.MethodPost, "/v1/groups/{id}/counters/viewers/increase"},
			{"contribution", http.MethodPost, contributionsPath + "/{id}/increase"},
			{"ZINCRBY", "", "ZINCRBY board 1 {id}"},
		}},
		{"reads", []rankRequest{
			{"a group", http.MethodGet, "/v1/groups/{id}/counters"},
			{"top ten groups", http.MethodGet, rankingPath},
			{"rank of a group", http.MethodGet, rankingPath + "?limit=1&around={id}"},
			{"top ten users", http.MethodGet, contributionsPath},
			{"rank of a user", http.MethodGet, contributionsPath + "?limit=1&around={id}"},
			{"ZREVRANGE", "", "ZREVRANGE board 0 9 WITHSCORES"},
			{"ZREVRANK", "", "ZREVRANK board {id}"},
		}},
	}
}

// stored is a board in one node of Tally and in Redis.
type stored struct {
	board
	tally, redis *launch.Node // redis is nil if it is not measured
}

// ranks compares contributions and rankings with plain counters and with a sorted set of Redis. It
// does so for a board of the full size and one of a tenth, in turns.
func (b *bench) ranks(ctx context.Context) error {
	chosen, err := choose(rankWorks(), b.works)
	if err != nil {
		return err
	}
	var boards []stored
	for _, size := range []int{b.size, max(1, b.size/10)} {
		s, err := b.store(ctx, board{size, shortID})
		if err != nil {
			return err
		}
		boards = append(boards, s)
	}
	for _, w := range chosen {
		var contenders []turns.Contender
		for _, r := range w.requests {
			for _, s := range boards {
				if r.method == "" && s.redis == nil {
					continue
				}
				contenders = append(contenders, turns.Contender{Name: fmt.Sprintf("%s, %d", r.name, s.size), Turn: func(ctx context.Context) (load.Report, error) {
					return b.load(ctx, rankConnections, 0, s.sender(r))
				}})
			}
		}
		if err := b.compare(ctx, fmt.Sprintf("%s over %d connections to one node, by the number of entries", w, rankConnections), contenders); err != nil {
			return err
		}
	}
	return nil
}

// store starts a node of Tally and one of Redis, and fills them.
func (b *bench) store(ctx context.Context, entries board) (s stored, err error) {
	s.board = entries
	if s.tally, err = b.single(b.program); err != nil {
		return s, err
	}
	if _, err := startReady(ctx, s.tally); err != nil {
		return s, err
	}
	// Each group also has a counter that is not ranked.
	setGroups := func(ctx context.Context, n *launch.Node) error {
		return s.fill(ctx, n.HTTPAddr, `{"op":"set","group":"%[1]s","counters":{"viewers":%[2]d,"likes":%[2]d}}`, batchRequest, readHTTP)
	}
	for _, step := range []func(context.Context, *launch.Node) error{setGroups, s.rankGroups, s.contribute, awaitShortLog} {
		if err := step(ctx, s.tally); err != nil {
			return s, err
		}
	}
	if !b.hasRedis() {
		return s, nil
	}
	redis, err := b.redis(ctx)
	if err != nil {
		return s, err
	}
	s.redis = redis.Nodes[0]
	return s, s.addMembers(ctx, s.redis)
}

func (s stored) sender(r rankRequest) sender {
	text := func() string { return strings.ReplaceAll(r.text, "{id}", s.anyID()) }
	if r.method == "" {
		return over([]string{s.redis.RedisAddr}, rankConnections, func(int) []byte { return []byte(text() + "\r\n") }, readRedis)
	}
	return overHTTP(func(int) []byte { return httpRequest(r.method, text(), "") })(rankConnections, s.tally.HTTPAddr)
}
