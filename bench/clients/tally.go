package main

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"tally/client"
	"tally/identity"
	"tally/internal/certs"
	"tally/internal/launch"
)

func startTally(ctx context.Context, s *system) error {
	return s.startTally(ctx, func(*launch.Node) []string { return nil })
}

// startSecureTally uses TLS for clients and between nodes, and gives the client a service's token.
func startSecureTally(ctx context.Context, s *system) error {
	secret, secretFile := []byte(rand.Text()+rand.Text()), filepath.Join(s.dir, "secret")
	key, err := identity.NewSecret(secret)
	if err := errors.Join(err, os.WriteFile(secretFile, secret, 0o600), certs.Make(s.dir, []string{"n1", "n2", "n3"}, []string{"127.0.0.1"})); err != nil {
		return err
	}
	token, err := identity.Mint(key, identity.Claims{User: "bench", Role: identity.RoleService, Issued: time.Now(), Expires: time.Now().Add(24 * time.Hour)})
	if err != nil {
		return err
	}
	return s.startTally(ctx, func(n *launch.Node) []string {
		cert, key := certs.CertFile(s.dir, n.ID), certs.KeyFile(s.dir, n.ID)
		return []string{
			"--identity", "jwt", "--jwt-secret-file", secretFile, "--http-tls-cert", cert, "--http-tls-key", key,
			"--peer-tls-ca", certs.CAFile(s.dir), "--peer-tls-cert", cert, "--peer-tls-key", key,
		}
	}, client.WithCAFile(certs.CAFile(s.dir)), client.WithToken(token))
}

// tallyPath is a link to the program of the nodes. Their sockets for profiles are beside it.
func (s *system) tallyPath() string { return filepath.Join(s.dir, "node") }

func (s *system) startTally(ctx context.Context, flags func(*launch.Node) []string, options ...client.Option) error {
	tags := ""
	if s.profiled {
		tags = "profile"
	}
	program, err := build(ctx, "bench-node"+tags, ".", "-tags", tags, "./cmd/node")
	if err != nil {
		return err
	}
	if err := os.Symlink(program, s.tallyPath()); err != nil {
		return err
	}
	var members []string
	for _, n := range s.nodes {
		members = append(members, n.ID+"="+n.PeerAddr)
	}
	for _, n := range s.nodes {
		if err := s.launch(n, append([]string{
			s.tallyPath(), "--log-level", "warn", "--node-id", n.ID, "--data-dir", n.DataDir, "--http-addr", n.HTTPAddr,
			"--peer-addr", n.PeerAddr, "--initial-cluster", strings.Join(members, ","),
		}, flags(n)...)...); err != nil {
			return err
		}
	}
	// A client that met the election would look for the leader again only much later.
	if err := s.until(ctx, func(ctx context.Context) error { return readFromAll(ctx, s.nodes, options) }); err != nil {
		return err
	}
	c, err := client.New([]string{s.nodes[2].HTTPAddr}, options...) // it finds the leader itself
	if err != nil {
		return err
	}
	s.close = func() { _ = c.Close() }
	s.change = func(ctx context.Context, key string) error {
		_, err := c.Increase(ctx, key, map[string]int64{"likes": 1})
		return err
	}
	s.read = func(ctx context.Context, key string) error {
		_, err := c.Get(ctx, key)
		return err
	}
	return nil
}

func readFromAll(ctx context.Context, nodes []*launch.Node, options []client.Option) error {
	for _, n := range nodes {
		c, err := client.New([]string{n.HTTPAddr}, options...)
		if err != nil {
			return err
		}
		_, err = c.Get(ctx, "any")
		if err := errors.Join(err, c.Close()); err != nil {
			return err
		}
	}
	return nil
}
