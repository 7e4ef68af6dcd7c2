package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"tally/bench/internal/rig"
	"tally/client"
	"tally/internal/launch/load"
	"tally/internal/testkit/slowdisk"
)

// The load of the command "disks".
const (
	disksRate    = 100 // changes per second
	disksTimeout = 5 * time.Second
	disksWorkers = 1000 // more than the calls that can be in flight
)

// diskFault is a row of the table.
type diskFault struct {
	name, title string
	delay       time.Duration // of each sync
	onlyLeader  bool
	lasts       time.Duration // 0 means until the end
}

func diskFaults() []diskFault {
	return []diskFault{
		{name: "good", title: "good disks"},
		{name: "leader-slow", title: "the leader's syncs take 100 ms", delay: 100 * time.Millisecond, onlyLeader: true},
		{name: "leader-hangs", title: "the leader's disk hangs", delay: slowdisk.Stall, onlyLeader: true},
		{name: "all-slow", title: "all syncs take 300 ms", delay: 300 * time.Millisecond},
		{name: "all-stall", title: "all disks stall once for 3 s", delay: slowdisk.Stall, lasts: 3 * time.Second},
	}
}

func diskFaultNames() (names []string) {
	for _, f := range diskFaults() {
		names = append(names, f.name)
	}
	return names
}

// disks compares Tally with etcd on slow disks. Each line of the table has a new cluster.
func (b *bench) disks(ctx context.Context) error {
	b.SlowDisks = true
	etcd, err := provide(ctx, "etcd")
	if err != nil {
		return err
	}
	etcd.callsAll = true
	tally := &subject{System: rig.System{Name: "tally"}, start: startTallyWithoutCaller}

	fmt.Printf("%d changes per second at random times, with a timeout of %v. Each client knows all nodes.\n", disksRate, disksTimeout)
	fmt.Printf("Failures and the longest call are of the %v from the start of the fault.\n", b.settle+b.duration)
	fmt.Printf("p50 and p99 are of the changes that succeeded in the last %v.\n\n", b.duration)
	fmt.Println("| disks | system | failed | longest call, ms | p50 / p99, ms |\n|---|---|---|---|---|")
	for _, f := range diskFaults() {
		if b.works != nil && !slices.Contains(b.works, f.name) {
			continue
		}
		for _, s := range []*subject{tally, etcd} {
			cells, err := b.measureDiskFault(ctx, s, f)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", f.title, s.Name, err)
			}
			fmt.Printf("| %s | %s | %s |\n", f.title, s.Name, cells)
		}
	}
	return nil
}

// measureDiskFault starts a system on good disks, and calls it during the fault.
func (b *bench) measureDiskFault(ctx context.Context, s *subject, f diskFault) (cells string, err error) {
	defer func() { err = errors.Join(err, stopAll([]*subject{s})) }()
	s.groups = smallGroups
	if err := s.open(ctx, &b.Rig); err != nil {
		return "", err
	}
	targets := s.Nodes
	if f.onlyLeader {
		leader, err := s.leader(ctx)
		if err != nil {
			return "", err
		}
		targets = targets[leader : leader+1]
	}
	for _, n := range targets {
		disk := b.Disk(n)
		disk.SetDelay(f.delay)
		if f.lasts > 0 {
			time.AfterFunc(f.lasts, func() { disk.SetDelay(0) })
		}
	}
	if cells, err = b.callSteadily(ctx, s); err != nil {
		return "", err
	}
	for _, n := range targets {
		if f.delay > 0 && b.Disk(n).Delayed() == 0 {
			return "", fmt.Errorf("no sync of %s was delayed", n.ID)
		}
	}
	return cells, nil
}

// callSteadily sends the load, and returns the measured cells of the table.
func (b *bench) callSteadily(ctx context.Context, s *subject) (cells string, err error) {
	var calls, failed atomic.Int64
	waits := load.NewLatencies()
	settled, err := load.Run(ctx, load.Config{
		Rate: disksRate, Workers: disksWorkers, Warmup: b.settle, Duration: b.duration, Drain: disksTimeout,
		Call: func(ctx context.Context, number int) error {
			ctx, cancel := context.WithTimeout(ctx, disksTimeout)
			defer cancel()
			began := time.Now()
			err := s.change(ctx, groupID(number%s.groups))
			waits.Record(time.Since(began))
			calls.Add(1)
			if err != nil {
				failed.Add(1)
			}
			return err
		},
	})
	if err := errors.Join(err, ctx.Err()); err != nil {
		return "", err
	}
	latency := "none succeeded"
	if settled.Acknowledged > 0 {
		latency = fmt.Sprintf("%.1f / %.1f", 1000*settled.Latency.P50.Seconds(), 1000*settled.Latency.P99.Seconds())
	}
	return fmt.Sprintf("%d of %d | %d | %s", failed.Load(), calls.Load(), waits.Summary().Max.Milliseconds(), latency), nil
}

// startTallyWithoutCaller starts Tally with a client in this process, as its rivals have.
func startTallyWithoutCaller(ctx context.Context, s *subject) error {
	node, err := s.rig.BuildNode(ctx, "")
	if err != nil {
		return err
	}
	tally, err := s.rig.StartTally(ctx, rig.TallyConfig{Command: []string{node, "--log-level", "warn"}})
	if err != nil {
		return err
	}
	s.Nodes, s.leader = tally.Nodes, tally.Leader
	c, err := client.New(tally.URLs)
	if err != nil {
		return err
	}
	s.close = func() { _ = c.Close() }
	s.change = func(ctx context.Context, key string) error {
		_, err := c.Increase(ctx, key, map[string]int64{"likes": 1})
		return err
	}
	return nil
}
