package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"tally/bench/internal/turns"
	"tally/internal/launch/load"
)

const (
	failoverConnections = 4 // to each node
	killAfter           = time.Second
	failoverTime        = 6 * time.Second
	failoverRetry       = 5 * time.Millisecond // a killed node refuses connections at once
)

// failover kills the leaders of Tally and etcd in turns.
func (b *bench) failover(ctx context.Context) error {
	systems, err := b.startClusters(ctx)
	if err != nil {
		return err
	}
	pauses := make([][]float64, len(systems))
	for range b.rounds {
		for i, s := range systems {
			pause, err := s.killLeader(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", s.Name, err)
			}
			pauses[i] = append(pauses[i], pause.Seconds())
		}
	}
	fmt.Printf("\npause of all changes after the leader was killed, %d times\n", b.rounds)
	for i, s := range systems {
		fmt.Printf("  %s: median %.2f s, longest %.2f s\n", s.Name, turns.Median(pauses[i]), slices.Max(pauses[i]))
	}
	return nil
}

// killLeader kills the leader while clients send changes to all nodes, and starts it again. It
// returns the longest time in which no change of any client succeeded.
func (s *target) killLeader(ctx context.Context) (pause time.Duration, err error) {
	leader, err := s.leader(ctx)
	if err != nil {
		return 0, err
	}
	var addrs []string
	for _, n := range s.Nodes {
		addrs = append(addrs, n.HTTPAddr)
	}
	change := s.requests["increase"](failoverConnections, addrs...)
	var mu sync.Mutex
	last := time.Now()
	killed := make(chan error, 1)
	time.AfterFunc(killAfter, func() { killed <- s.Nodes[leader].Kill() })
	_, err = load.Run(ctx, load.Config{
		Workers: failoverConnections * len(addrs), Duration: failoverTime,
		Call: func(ctx context.Context, number int) error {
			if err := change(ctx, number); err != nil {
				time.Sleep(failoverRetry)
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			pause, last = max(pause, time.Since(last)), time.Now()
			return nil
		},
	})
	if err := errors.Join(err, <-killed, ctx.Err()); err != nil {
		return 0, err
	}
	pause = max(pause, time.Since(last)) // covers an outage that lasts until the end
	if err := s.Nodes[leader].Start(); err != nil {
		return 0, err
	}
	return pause, s.await(ctx, s.Nodes[leader])
}
