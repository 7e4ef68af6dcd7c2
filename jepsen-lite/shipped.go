//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/nemesis"
	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/shipped"
)

// exerciseShipped is like exercise, with the clients and the proxies that Tally ships.
func exerciseShipped(ctx context.Context, s settings, r *record, folder string, faults nemesis.Config) (err error) {
	suite, err := shipped.Open(ctx, shipped.Config{
		Dir: folder, Nodes: shippedNodes(faults.Cluster), Libraries: s.Shipped, Routes: s.Via, Recorder: faults.Recorder, Seed: s.Seed,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, suite.Close()) }()
	clientsCtx, stopClients := context.WithCancel(ctx)
	defer stopClients()
	clients := make(chan error, 1)
	go func() { clients <- suite.Run(clientsCtx) }()

	healed := "the start"
	faults.Report = func(f nemesis.Fault) {
		printFault(f)
		healed = f.Kind
	}
	faults.AwaitClients = func(ctx context.Context, in nemesis.Situation) error {
		demand := shipped.Demand{When: in.When, Limit: in.Limit}
		if in.Hanging {
			demand.Excused = shipped.Nginx // it has no health checks, so it keeps using such a node
		}
		return suite.AwaitCurrent(ctx, demand)
	}
	faults.Probe = func(context.Context) error {
		demand := shipped.Demand{When: "after " + healed, Limit: nemesis.CurrentLimit}
		if healed == history.RestoreBackup { // a backup has no history
			demand.ConsumerGrace = shipped.GapGrace
		}
		return suite.AwaitCurrent(ctx, demand) // its limit begins when the nodes serve
	}
	faults.AwaitHistory = func(context.Context) error { return nil } // the consumers need only its end

	err = faults.Probe(ctx)
	if err == nil {
		err = makeFaults(ctx, s, r, faults)
	}
	if err == nil {
		err = suite.AwaitEnd(ctx, nemesis.CurrentLimit)
	}
	stopClients()
	if err := errors.Join(err, <-clients, context.Cause(ctx)); err != nil {
		return err
	}
	fmt.Printf("%6.1fs  all faults are healed; reading the counters\n", faults.Clock().Seconds())
	return within(ctx, finalLimit, suite.FinalRead)
}

func shippedNodes(cluster *proc.Cluster) []shipped.Node {
	var nodes []shipped.Node
	for _, m := range cluster.Machines() {
		nodes = append(nodes, shipped.Node{URL: m.URL(), Redis: m.RedisAddr()})
	}
	return nodes
}
