package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/client"
	"tally/counter"
	"tally/identity"
	"tally/internal/certs"
	"tally/internal/launch"
	"tally/internal/load"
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
	s.caller = []string{"--ca-file", certs.CAFile(s.dir), "--token", token}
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
	program, caller, err := s.buildTally(ctx)
	if err != nil {
		return err
	}
	s.caller = append([]string{caller}, s.caller...)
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
	if err := s.until(ctx, func(ctx context.Context) error { return readFromAll(ctx, s.nodes, options) }); err != nil {
		return err
	}
	c, err := client.New([]string{s.nodes[2].HTTPAddr}, options...) // it finds the leader itself
	if err != nil {
		return err
	}
	return errors.Join(fill(ctx, c, s.groups), c.Close())
}

// buildTally returns the programs of the nodes and of the client.
func (s *system) buildTally(ctx context.Context) (node, caller string, err error) {
	tree, suffix, tags := ".", "", ""
	if s.commit != "" {
		tree, suffix = filepath.Join(s.dir, "sources"), "-old"
		if _, err := execute(ctx, "scripts/sources.sh", s.commit, tree); err != nil {
			return "", "", err
		}
		if _, err := execute(ctx, "cp", "-R", "bench/caller", filepath.Join(tree, "bench")); err != nil {
			return "", "", err
		}
	} else if s.profiled {
		tags = "profile"
	}
	if node, err = build(ctx, "bench-node"+tags+suffix, tree, "-tags", tags, "./cmd/node"); err != nil {
		return "", "", err
	}
	caller, err = build(ctx, "bench-caller"+suffix, tree, "./bench/caller")
	return node, caller, err
}

// fill creates groups of two counters.
func fill(ctx context.Context, c *client.Client, groups int) error {
	counters := []counter.Counter{{Key: "likes", Value: 1}, {Key: "views", Value: 1}}
	batches, failed := errgroup.WithContext(ctx)
	batches.SetLimit(4)
	for first := 0; first < groups && failed.Err() == nil; first += counter.BatchOperationsMax {
		batches.Go(func() error {
			operations := make([]counter.Operation, min(groups-first, counter.BatchOperationsMax))
			for i := range operations {
				operations[i] = counter.Operation{Kind: counter.Set, Group: groupID(first + i), Counters: counters}
			}
			_, err := c.Batch(ctx, operations)
			return err
		})
	}
	return errors.Join(batches.Wait(), ctx.Err())
}

// startCaller starts bench/caller, and waits for the end of its warm-up.
func (s *system) startCaller(ctx context.Context, w work, groups int, duration time.Duration) (*turnClient, error) {
	cmd := exec.CommandContext(ctx, s.caller[0], s.caller[1:]...)
	cmd.Args = append(cmd.Args, fmt.Sprint("--goroutines=", w.goroutines), fmt.Sprint("--groups=", groups), fmt.Sprint("--reads=", w.reads),
		fmt.Sprint("--warmup=", warmup), fmt.Sprint("--time=", duration), "--profile="+w.profile)
	for _, n := range s.nodes {
		cmd.Args = append(cmd.Args, n.HTTPAddr) // it finds the leader itself
	}
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	output, failure := cmd.StdoutPipe()
	if err := errors.Join(err, failure); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	reports := json.NewDecoder(output)
	c := &turnClient{pid: cmd.Process.Pid, close: func() error { return errors.Join(input.Close(), cmd.Wait()) }}
	c.report = func() (report load.Report, err error) {
		err = reports.Decode(&report)
		return report, err
	}
	if _, err := c.report(); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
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
