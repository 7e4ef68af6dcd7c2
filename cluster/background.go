package cluster

import (
	"context"
	"time"

	"tally/cluster/internal/members"
	"tally/cluster/internal/olddata"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
)

const (
	// diskInterval is how often the free space is checked.
	diskInterval = time.Second
	// diskResignInterval is the minimum time between a node's leadership transfers for lack of disk
	// space. Otherwise leadership could keep moving between nodes that all refuse changes.
	diskResignInterval = 10 * time.Second

	// catchUpRetry is how often checkReads probes a node that has not caught up.
	catchUpRetry = 200 * time.Millisecond
	// contactTimeout is how long after its last successful probe a node has lost contact. It is the
	// pause between two probes, and more than an election takes.
	contactTimeout = 6 * time.Second
)

// exchangePeriodically requests the status of the other members once a second until the node
// closes. It publishes each round as one view to the metrics, the disk status and the membership.
// After each round it also saves the identity and the records, and updates the clock.
func (n *Node) exchangePeriodically() {
	ticker := time.NewTicker(status.ExchangeInterval)
	defer ticker.Stop()
	if n.data.Applied().Starts > 1 {
		n.exchange.Restarts.Add(n.config.NodeID, n.exchange.Wall())
	}
	for {
		view := n.exchange.Round(n.raft.Tasks.Ctx)
		n.metrics.observe(view, n.members)
		n.lag.Observe(view)
		n.exchange.MergeRecent(view)
		if err := n.identity.Follow(); err != nil {
			n.logger.Warn("cannot save the identities of the members; trying again", "error", err)
		}
		if err := n.data.SaveRecords(olddata.RecordsInterval); err != nil {
			n.config.Fatal(err)
			return
		}
		exclusion := n.members.Exclusion()
		n.config.Excluded(exclusion)
		if exclusion != "" {
			n.leadership.Notify()
		}
		n.updateClock()
		n.observeReadiness()
		n.hearArchive(view)
		n.disk.Observe(view)
		n.membership.Observe(n.raft.Tasks.Ctx, view)
		select {
		case <-n.raft.Tasks.Ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// watchDisk checks the disk until ctx ends.
func (n *Node) watchDisk(ctx context.Context) {
	var resigned time.Time
	for {
		// The node tries repeatedly: it can be elected with a full disk, and a transfer can fail.
		if n.disk.ShouldResign() && n.raft.Ready() && time.Since(resigned) >= diskResignInterval && n.resignForSpace(ctx) {
			resigned = time.Now()
		}
		if !raftnode.Sleep(ctx, diskInterval) {
			return
		}
	}
}

// resignForSpace makes another voter the leader and reports whether that succeeded. It gives up
// early, so that free space is noticed soon.
func (n *Node) resignForSpace(ctx context.Context) bool {
	if len(n.raft.Voters()) < 2 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, n.raft.Deadlines.Resign())
	defer cancel()
	if err := n.membership.Serve(ctx, members.Request{Action: members.ActionTransfer}); err != nil {
		n.logger.Warn("cannot transfer leadership", "error", err)
		return false
	}
	return true
}

// checkReads periodically probes whether a linearizable read would succeed within RequestTimeout,
// and records the result in caughtUp. It also calls Config.Contact.
func (n *Node) checkReads() {
	// A timer of its own, because a probe can take much longer.
	lost := time.AfterFunc(contactTimeout, func() { n.reportContact(false) })
	defer lost.Stop()
	for {
		ctx, cancel := context.WithTimeout(n.raft.Tasks.Ctx, n.config.RequestTimeout)
		_, refusal := n.readIndexes.WaitLinearizable(ctx, counter.Caller{})
		cancel()
		if n.raft.Tasks.Ctx.Err() != nil {
			return
		}
		if refusal == nil {
			lost.Reset(contactTimeout)
			n.reportContact(true)
		}
		// The node is not ready until the cluster ID is on disk. If it later restarts with outdated
		// data, it needs the ID to recognise a refusal from its own cluster and exit.
		// Later updates of the identity may fail on a full disk, which must not stop reads.
		caughtUp := refusal == nil && (n.identity.Follow() == nil || n.identity.SavedClusterID() != "")
		switch was := n.caughtUp.Swap(caughtUp); {
		case caughtUp && !was:
			n.logger.Info("caught up", "node", n.config.NodeID, "index", n.machine.AppliedIndex())
		case was && !caughtUp:
			n.logger.Warn("not ready: a linearizable read failed", "node", n.config.NodeID, "error", refusal)
		}
		pause := catchUpRetry
		if caughtUp {
			pause = status.ExchangeInterval
		}
		if !raftnode.Sleep(n.raft.Tasks.Ctx, pause) {
			return
		}
	}
}

func (n *Node) reportContact(current bool) {
	if n.config.Contact != nil {
		n.config.Contact(current)
	}
}
