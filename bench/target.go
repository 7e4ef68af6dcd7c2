package main

import (
	"context"
	"fmt"
	"time"

	"tally/bench/internal/rig"
	"tally/bench/internal/wire"
	"tally/internal/launch"
)

// target is a system that gets raw requests.
type target struct {
	rig.System
	// leader returns the leader's index in Nodes.
	leader func(ctx context.Context) (int, error)
	// requests has the kinds of requests that the system knows. "increase" is a durable change.
	requests map[string]request
}

// request opens connections to each address, and returns a function that sends requests over them.
type request func(connections int, addrs ...string) wire.Sender

// overHTTP returns a request type that sends content and expects status 200.
func overHTTP(content func(number int) []byte) request {
	return func(connections int, addrs ...string) wire.Sender {
		return wire.Over(addrs, connections, content, wire.ReadHTTP)
	}
}

const (
	startTimeout  = time.Minute
	startInterval = 20 * time.Millisecond // between two attempts
)

// await waits until a change through each of the nodes succeeds.
func (s *target) await(ctx context.Context, nodes ...*launch.Node) error {
	for _, n := range nodes {
		change := func(ctx context.Context) error { return s.requests["increase"](1, n.HTTPAddr)(ctx, 0) }
		if err := rig.Until(ctx, change, n); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return nil
}

// restart starts the nodes after they were killed, and waits until they work.
func (s *target) restart(ctx context.Context) error {
	for _, n := range s.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	return s.await(ctx, s.Nodes...)
}
