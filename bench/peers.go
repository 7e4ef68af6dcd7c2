package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"

	"tally/bench/internal/turns"
	"tally/internal/launch/load"
)

// work is a workload. It yields one table, comparing all systems that support its request type.
type work struct {
	name        string
	what        string
	request     string
	connections int
	rate        float64 // of an open loop, in requests per second
	follower    bool    // whether requests go to a follower
	changes     int     // per request, if not 1
}

func (w work) String() string { return w.name }

func works() []work {
	return []work{
		{name: "increase-1", what: "changes, one at a time", request: "increase", connections: 1},
		{name: "increase-64", what: "changes over 64 connections", request: "increase", connections: 64},
		{name: "increase-256", what: "changes over 256 connections", request: "increase", connections: 256},
		{name: "increase-512", what: "changes over 512 connections", request: "increase", connections: 512},
		{name: "steady-4000", what: "4,000 changes become due per second, and latency counts from then", request: "increase", connections: 256, rate: 4000},
		{name: "hot-64", what: "changes of one counter over 64 connections", request: "hot", connections: 64},
		{name: "follower-64", what: "changes through a follower over 64 connections", request: "increase", connections: 64, follower: true},
		{name: "batch-64", what: "changes in batches of 100 over 64 connections", request: "batch", connections: 64, changes: batchOperations},
		{name: "read-64", what: "linearizable reads over 64 connections", request: "read", connections: 64},
	}
}

// peers compares Tally with etcd, Redis and an older build.
func (b *bench) peers(ctx context.Context) error {
	chosen, err := choose(works(), b.works)
	if err != nil {
		return err
	}
	systems, err := b.startPeers(ctx)
	if err != nil {
		return err
	}
	for _, w := range chosen {
		var contenders []turns.Contender
		for _, s := range systems {
			if s.requests[w.request] == nil || w.follower && len(s.Nodes) == 1 {
				continue
			}
			contenders = append(contenders, turns.Contender{
				Name: s.Name, Reference: s.Reference,
				Turn: func(ctx context.Context) (load.Report, error) { return b.turn(ctx, w, s) },
			})
		}
		if err := b.compare(ctx, w.name+": "+w.what, contenders); err != nil {
			return err
		}
		if err := b.profileLeader(ctx, w.name, systems[0], contenders[0]); err != nil {
			return err
		}
	}
	return nil
}

// startPeers starts all systems that are wanted and installed.
func (b *bench) startPeers(ctx context.Context) ([]*target, error) {
	systems, err := b.tallies(ctx)
	if err != nil {
		return nil, err
	}
	if b.wants("etcd") && b.wants("grpc") && installed("etcd", "etcd-server") {
		etcd, err := b.etcd(ctx)
		if err != nil {
			return nil, err
		}
		systems = append(systems, etcd)
	}
	if b.hasRedis() {
		redis, err := b.redis(ctx)
		if err != nil {
			return nil, err
		}
		systems = append(systems, redis)
	}
	return systems, nil
}

// startClusters starts Tally with its defaults, the older build if one is wanted, and etcd.
func (b *bench) startClusters(ctx context.Context) ([]*target, error) {
	b.without = append(b.without, "boltdb", "redis")
	return b.startPeers(ctx)
}

func installed(program, debianPackage string) bool {
	_, err := exec.LookPath(program)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s is missing and not measured; on Debian: apt-get install %s\n", program, debianPackage)
	}
	return err == nil
}

// turn measures workload w once on system s.
func (b *bench) turn(ctx context.Context, w work, s *target) (load.Report, error) {
	ctx, cancel := context.WithCancel(ctx) // closes the connections
	defer cancel()
	node, err := s.leader(ctx)
	if err != nil {
		return load.Report{}, err
	}
	if w.follower {
		node = (node + 1) % len(s.Nodes)
	}
	report, err := b.load(ctx, w.connections, w.rate, s.requests[w.request](w.connections, s.Nodes[node].HTTPAddr))
	report.PerSecond *= float64(max(w.changes, 1))
	return report, err
}
