package main

import (
	"context"
	"errors"
	"slices"

	"tally/bench/internal/rig"
	"tally/bench/internal/turns"
	"tally/internal/launch/load"
)

// withBoth runs Tally and Redis with idempotency keys, for clients in other languages. urls begins with
// Tally's leader. primary has the address of Redis' primary, and the hash of increaseOnce.
func (b *bench) withBoth(ctx context.Context, measure func(urls, primary []string) error) (err error) {
	tally := &subject{start: startTally}
	redis := &subject{System: rig.System{Name: redisWithKeys}, start: startRedisWithKeys, find: findRedis}
	if !redis.installed(ctx) {
		return errNoRedis
	}
	defer func() { err = errors.Join(err, stopAll([]*subject{tally, redis})) }()
	if err := errors.Join(tally.open(ctx, &b.Rig), redis.open(ctx, &b.Rig)); err != nil {
		return err
	}
	leader, err := tally.tally.Leader(ctx)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	go keepBusy(running, tally.tally.URLs)
	return measure(slices.Concat(tally.tally.URLs[leader:], tally.tally.URLs[:leader]), []string{redis.Nodes[0].RedisAddr, increaseOnce.Hash()})
}

// inProcess returns a contender that runs each turn in a new process, which prints its report as JSON.
func inProcess(name string, command []string) turns.Contender {
	costs := new(turns.Costs)
	return turns.Contender{Name: name, Costs: costs, Turn: func(ctx context.Context) (load.Report, error) {
		child, err := rig.StartChild(ctx, command...)
		if err != nil {
			return load.Report{}, err
		}
		var turn struct {
			load.Report
			ClientMicros float64 `json:"clientMicros"`
		}
		err = child.Receive(&turn)
		costs.Add("client µs", turn.ClientMicros)
		return turn.Report, errors.Join(err, child.Close())
	}}
}
