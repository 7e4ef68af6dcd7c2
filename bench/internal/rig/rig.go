// Package rig builds, starts, profiles and stops the systems that the benchmarks measure. The
// working directory must be the root of the repository.
package rig

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"tally/internal/launch"
)

// Rig owns the nodes and the temporary files of one run.
type Rig struct {
	Conditions
	Profiles string // directory for CPU profiles; empty means none
	Dir      string // temporary; set by Run

	nodes []*launch.Node
}

// Run calls measure, and then kills all nodes and removes their files.
func (r *Rig) Run(ctx context.Context, measure func(context.Context) error) (err error) {
	if err := r.Conditions.prepare(); err != nil {
		return err
	}
	if r.Dir, err = os.MkdirTemp("", "tally-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.KillAll(), os.RemoveAll(r.Dir)) }()
	if err := measure(ctx); err != nil {
		return err
	}
	r.Conditions.print()
	return nil
}

// NewNodes returns nodes with free addresses and a directory of their own, without starting them.
func (r *Rig) NewNodes(count int, command ...string) ([]*launch.Node, error) {
	dir, err := os.MkdirTemp(r.Dir, "nodes-")
	if err != nil {
		return nil, err
	}
	nodes, err := launch.Nodes(dir, count, 0, command...)
	r.nodes = append(r.nodes, nodes...)
	return nodes, err
}

// KillAll ends all nodes of the run.
func (r *Rig) KillAll() error { return Kill(r.nodes) }

// Kill ends the nodes that run.
func Kill(nodes []*launch.Node) (err error) {
	for _, n := range nodes {
		err = errors.Join(err, n.Kill())
	}
	return err
}

// PIDs returns the process IDs of nodes that were started.
func PIDs(nodes []*launch.Node) (pids []int) {
	for _, n := range nodes {
		pids = append(pids, n.Process.PID)
	}
	return pids
}

const (
	startTimeout   = time.Minute
	attemptTimeout = 2 * time.Second
	attemptPause   = 20 * time.Millisecond
)

// Until repeats a call to nodes that are starting, until it succeeds or one of them exits.
func Until(ctx context.Context, call func(context.Context) error, nodes ...*launch.Node) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := call(attempt)
		cancel()
		if err == nil {
			return nil
		}
		for _, n := range nodes {
			if n.Process == nil {
				continue
			}
			if _, exited := n.Process.Exit(); exited {
				return n.Ended()
			}
		}
		if Sleep(ctx, attemptPause) != nil {
			return fmt.Errorf("the nodes do not answer: %w", err)
		}
	}
}

// Sleep waits for d, or returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// Get returns the body of a response, which must have status 200.
func Get(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	return fetch(http.DefaultClient, request)
}

func fetch(c *http.Client, request *http.Request) ([]byte, error) {
	response, err := c.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: status %d", request.URL, response.StatusCode)
	}
	return io.ReadAll(response.Body)
}
