package main

import (
	"context"
	"errors"
	"strings"

	etcd "go.etcd.io/etcd/client/v3"
)

// startEtcd starts etcd with default settings. Its change is a put, which is less than an increase.
func startEtcd(ctx context.Context, s *system) error {
	program, err := build(ctx, "bench-etcd", "bench/clients", "go.etcd.io/etcd/server/v3")
	if err != nil {
		return err
	}
	var members []string
	for _, n := range s.nodes {
		members = append(members, n.ID+"=http://"+n.PeerAddr)
	}
	for _, n := range s.nodes {
		if err := s.launch(n, program, "--name", n.ID, "--data-dir", n.DataDir, "--log-level", "error",
			"--listen-client-urls", n.URL(), "--advertise-client-urls", n.URL(),
			"--listen-peer-urls", "http://"+n.PeerAddr, "--initial-advertise-peer-urls", "http://"+n.PeerAddr,
			"--initial-cluster", strings.Join(members, ",")); err != nil {
			return err
		}
	}
	c, err := etcd.NewFromURL(s.nodes[0].URL())
	if err != nil {
		return err
	}
	s.close = func() { _ = c.Close() }
	s.change = func(ctx context.Context, key string) error {
		_, err := c.Put(ctx, key, "12345")
		return err
	}
	s.read = func(ctx context.Context, key string) error {
		_, err := c.Get(ctx, key)
		return err
	}
	return s.until(ctx, func(ctx context.Context) error {
		for _, n := range s.nodes {
			if status, err := c.Status(ctx, n.URL()); err == nil && status.Leader == status.Header.MemberId {
				c.SetEndpoints(n.URL())
				return nil
			}
		}
		return errors.New("there is no leader")
	})
}
