package main

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"tally/bench/internal/rig"
)

// startEtcd starts etcd with default settings. Its change is a put, which is less than an increase.
func startEtcd(ctx context.Context, s *subject) (err error) {
	if s.Nodes, err = s.rig.StartEtcd(ctx, s.program); err != nil {
		return err
	}
	s.leader = func(ctx context.Context) (int, error) { return rig.EtcdLeader(ctx, s.Nodes) }
	leader, err := s.leader(ctx)
	if err != nil {
		return err
	}
	var endpoints []string
	for i, n := range s.Nodes {
		if s.callsAll || i == leader {
			endpoints = append(endpoints, n.URL())
		}
	}
	// The default logger would print each call that fails.
	c, err := etcd.New(etcd.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	s.close = func() { _ = c.Close() }
	s.change = func(ctx context.Context, key string) error {
		_, err := c.Put(ctx, key, "12345")
		if errors.Is(err, rpctypes.ErrTooManyRequests) {
			return fmt.Errorf("%w: %w", errRefused, err)
		}
		return err
	}
	s.value = func(ctx context.Context, key string) (int64, error) {
		response, err := c.Get(ctx, key)
		if err != nil || len(response.Kvs) == 0 {
			return 0, err
		}
		return response.Kvs[0].Version, nil // the number of puts
	}
	s.read = func(ctx context.Context, key string) error {
		_, err := c.Get(ctx, key)
		return err
	}
	return nil
}
