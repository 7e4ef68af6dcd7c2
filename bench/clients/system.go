package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"tally/internal/launch"
)

// keyCount is the number of counters that the calls use in turn.
const keyCount = 200

// system is three nodes, with one client that calls their leader.
type system struct {
	name      string
	syncDelay time.Duration // added to each sync
	profiled  bool
	// start starts the nodes, and sets the functions below.
	start func(ctx context.Context, s *system) error

	change func(ctx context.Context, key string) error
	read   func(ctx context.Context, key string) error // nil unless reads are linearizable
	close  func()

	dir   string
	nodes []*launch.Node
	keys  []string
}

// open starts the system below dir, and creates its counters.
func (s *system) open(ctx context.Context, dir string) (err error) {
	if s.dir, err = os.MkdirTemp(dir, "nodes-"); err != nil {
		return err
	}
	if s.nodes, err = launch.Nodes(s.dir, 3, 0); err != nil {
		return err
	}
	if err := s.start(ctx, s); err != nil {
		return err
	}
	for i := range keyCount {
		key := fmt.Sprintf("group%07d", i)
		if err := s.until(ctx, func(ctx context.Context) error { return s.change(ctx, key) }); err != nil {
			return err
		}
		s.keys = append(s.keys, key)
	}
	return nil
}

// launch starts a node with the command.
func (s *system) launch(n *launch.Node, command ...string) error {
	n.Command = command
	if s.syncDelay > 0 {
		// With -D, the program keeps the process ID, and strace ends when the program is killed.
		n.Command = append([]string{
			"strace", "-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
			"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", s.syncDelay.Microseconds()),
		}, command...)
	}
	return n.Start()
}

// until repeats a call to nodes that are starting, until it succeeds.
func (s *system) until(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := call(attempt)
		cancel()
		if err == nil {
			return nil
		}
		for _, n := range s.nodes {
			if _, exited := n.Process.Exit(); exited {
				return n.Ended()
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the nodes do not answer: %w", err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (s *system) stop() (err error) {
	if s.close != nil {
		s.close()
	}
	for _, n := range s.nodes {
		err = errors.Join(err, n.Kill())
	}
	return err
}
