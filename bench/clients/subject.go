package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"tally/bench/internal/rig"
)

// smallGroups is the number of groups or keys, except in the large state.
const smallGroups = 200

func groupID(number int) string { return "group" + strconv.Itoa(1_000_000+number) }

// subject is a system of three nodes, with one client that calls their leader.
type subject struct {
	rig.System
	groups int
	commit string // of Tally; empty means this tree
	rests  bool   // the nodes are stopped between its turns
	// callsAll gives etcd's client all nodes, so that it can outlive the leader.
	callsAll bool
	// find returns the server and its version. It is nil for Tally.
	find func(ctx context.Context) (program, version string, err error)
	// start starts the nodes, and sets caller for Tally, or else the functions below.
	start func(ctx context.Context, s *subject) error

	caller     []string // the command of bench/caller
	change     func(ctx context.Context, key string) error
	loneChange func(ctx context.Context, key string) error // if not nil, replaces change for one goroutine
	read       func(ctx context.Context, key string) error // linearizable, except in Redis; may be nil
	flush      func(ctx context.Context) error             // if not nil, makes the system answer the last changes of a turn
	close      func()
	leader     func(ctx context.Context) (int, error) // returns an index in Nodes; only "disks" needs it

	value func(ctx context.Context, key string) (int64, error) // reads a counter, for its total
	// changeAll makes a rival's changes in one request, in batchMode. Not every rival has it.
	changeAll func(ctx context.Context, keys []string) error
	batchMode mode
	sent      ledger
	rates     map[string][]float64 // of the turns so far, by the name of the work

	rig     *rig.Rig
	tally   *rig.Tally // nil unless it is called with its own client
	program string     // what find has returned
}

// rivals returns the systems that Tally is compared with.
func rivals() []*subject {
	return []*subject{
		{System: rig.System{Name: "etcd"}, start: startEtcd, find: compiled("bench-etcd", "go.etcd.io/etcd/server/v3")},
		{System: rig.System{Name: "nats"}, start: startNATS, find: compiled("bench-nats", "github.com/nats-io/nats-server/v2")},
		{System: rig.System{Name: "postgresql"}, start: startPostgreSQL, find: findPostgreSQL},
		{System: rig.System{Name: "redis"}, start: startRedis, find: findRedis},
		{System: rig.System{Name: redisWithKeys}, start: startRedisWithKeys, find: findRedis},
	}
}

// compiled returns a function that builds a server, in the version of go.mod.
func compiled(name, path string) func(context.Context) (program, version string, err error) {
	return func(ctx context.Context) (program, version string, err error) {
		if program, err = rig.Build(ctx, name, "bench/clients", path); err != nil {
			return "", "", err
		}
		version, err = rig.Execute(ctx, program, "--version")
		version, _, _ = strings.Cut(version, "\n")
		return program, version, err
	}
}

// installed reports whether the system can be measured, and prints its version or why not.
func (s *subject) installed(ctx context.Context) bool {
	if s.find == nil {
		return true
	}
	program, version, err := s.find(ctx)
	if err != nil {
		fmt.Printf("%s is left out: %v\n", s.Name, err)
		return false
	}
	s.program = program
	fmt.Println(version)
	return true
}

// open starts the system, and creates its counters.
func (s *subject) open(ctx context.Context, on *rig.Rig) error {
	s.rig, s.rates = on, map[string][]float64{}
	if err := s.start(ctx, s); err != nil || s.change == nil {
		return err
	}
	create := s.change
	if s.loneChange != nil {
		create = s.loneChange
	}
	for i := range s.groups {
		if err := s.Until(ctx, func(ctx context.Context) error { return create(ctx, groupID(i)) }); err != nil {
			return err
		}
	}
	return nil
}

func stopAll(systems []*subject) (err error) {
	for _, s := range systems {
		if s.close != nil {
			s.close()
		}
		err = errors.Join(err, rig.Kill(s.Nodes))
	}
	return err
}
