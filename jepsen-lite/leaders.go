//go:build linux

package main

import (
	"context"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/report"
)

// observeInterval is how often the nodes are asked for the leader.
const observeInterval = 200 * time.Millisecond

// observeLeaders records the leaders of the cluster until stop is called.
func observeLeaders(cluster *proc.Cluster, clock history.Clock) (stop func() []report.Leader) {
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan []report.Leader)
	go func() {
		var leaders []report.Leader
		for ; ctx.Err() == nil; proc.Sleep(ctx, observeInterval) {
			now, found := cluster.FindLeader(ctx)
			if !found {
				continue
			}
			if last := len(leaders) - 1; last < 0 || leaders[last].Term != now.Term {
				leaders = append(leaders, report.Leader{Machine: now.Machine.Name, Node: now.Machine.Node(), Term: now.Term, From: clock()})
			}
			leaders[len(leaders)-1].To = clock()
		}
		result <- leaders
	}()
	return func() []report.Leader {
		cancel()
		return <-result
	}
}
