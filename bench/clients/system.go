package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"tally/internal/launch"
)

// smallGroups is the number of groups or keys, except in the large state.
const smallGroups = 200

func groupID(number int) string { return "group" + strconv.Itoa(1_000_000+number) }

// system is three nodes, with one client that calls their leader.
type system struct {
	name      string
	syncDelay time.Duration // added to each sync
	profiled  bool
	groups    int
	commit    string // of Tally; empty means this tree
	rests     bool   // the nodes are stopped between its turns
	// find returns the installed server and its version. It is nil if start builds the server.
	find func(ctx context.Context) (program, version string, err error)
	// start starts the nodes, and sets caller for Tally, or else the functions below.
	start func(ctx context.Context, s *system) error

	caller     []string // the command of bench/caller
	change     func(ctx context.Context, key string) error
	loneChange func(ctx context.Context, key string) error // if not nil, replaces change for one goroutine
	read       func(ctx context.Context, key string) error // nil unless reads are linearizable
	close      func()

	dir     string
	nodes   []*launch.Node
	program string // what find has returned
}

// installed reports whether the system can be measured, and prints its version or why not.
func (s *system) installed(ctx context.Context) bool {
	if s.find == nil {
		return true
	}
	program, version, err := s.find(ctx)
	if err != nil {
		fmt.Printf("%s is left out: %v\n", s.name, err)
		return false
	}
	s.program = program
	fmt.Println(version)
	return true
}

// open starts the system below dir, and creates its counters.
func (s *system) open(ctx context.Context, dir string) (err error) {
	if s.dir, err = os.MkdirTemp(dir, "nodes-"); err != nil {
		return err
	}
	if s.nodes, err = launch.Nodes(s.dir, 3, 0); err != nil {
		return err
	}
	if err := s.start(ctx, s); err != nil || s.change == nil {
		return err
	}
	create := s.change
	if s.loneChange != nil {
		create = s.loneChange
	}
	for i := range s.groups {
		if err := s.until(ctx, func(ctx context.Context) error { return create(ctx, groupID(i)) }); err != nil {
			return err
		}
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
			if n.Process == nil {
				continue
			}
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

func stopAll(systems []*system) (err error) {
	for _, s := range systems {
		if s.close != nil {
			s.close()
		}
		for _, n := range s.nodes {
			err = errors.Join(err, n.Kill())
		}
	}
	return err
}
