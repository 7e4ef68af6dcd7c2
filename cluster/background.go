package cluster

import (
	"context"
	"errors"
	"time"

	"tally/cluster/internal/logtime"
	"tally/cluster/internal/olddata"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
)

const (
	// catchUpRetry is how often checkReads probes a node that has not caught up.
	catchUpRetry = 200 * time.Millisecond
	// contactTimeout is how long after its last successful probe a node has lost contact. It covers
	// the pause between two probes, and an election with the default timeouts.
	contactTimeout = 6 * time.Second
)

// exchangePeriodically requests the status of the other members once a second until the node
// closes. It publishes each round as one view to the metrics, the disk status and the membership.
// It never waits for the disk or the log, or the others would take this node for unreachable.
func (n *Node) exchangePeriodically() {
	ctx := n.raft.Tasks.Ctx
	save := n.startWorker(n.saveRecords)
	lead := n.startWorker(func() { n.membership.Lead(ctx, n.exchange.LastView()) })
	aheadLog := logtime.AheadLog{Clock: n.clock, Logger: n.logger}
	ticker := time.NewTicker(status.ExchangeInterval)
	defer ticker.Stop()
	if n.data.Applied().Starts > 1 {
		n.exchange.Restarts.Add(n.config.NodeID, n.exchange.Wall())
	}
	for {
		began := time.Now()
		view := n.exchange.Round(ctx)
		n.metrics.observe(view, n.members)
		n.lag.Observe(view)
		n.exchange.MergeRecent(view)
		n.exchange.StepDowns.ExcuseCrashes(view, began)
		n.links.Observe(view)
		n.observeDiskSpeed(view)
		n.publishExclusion()
		n.updateClock()
		if n.raft.Ready() {
			aheadLog.Observe(n.machine.TimeMs())
		}
		n.observeReadiness(view)
		n.hearArchive(view)
		n.disk.Observe(view)
		if peers := n.membership.Peers; peers != nil {
			peers.Observe(view.Answers)
		}
		save()
		lead()
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// publishExclusion tells the watches, and the requests that wait for a leader, whether this node serves.
func (n *Node) publishExclusion() {
	n.publishing.Lock()
	defer n.publishing.Unlock()
	exclusion := n.exclusion()
	n.config.Excluded(exclusion)
	if exclusion != "" {
		n.leadership.Notify()
	}
}

// startWorker returns a function that makes another goroutine do work. It never blocks: all calls
// during one run share the next.
func (n *Node) startWorker(work func()) (wake func()) {
	woken := make(chan struct{}, 1)
	n.raft.Tasks.Start(func() {
		for {
			select {
			case <-n.raft.Tasks.Ctx.Done():
				return
			case <-woken:
				work()
			}
		}
	})
	return func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	}
}

// saveRecords saves the identities and the progress of the members, and AgeTime.
func (n *Node) saveRecords() {
	if err := n.identity.Follow(); err != nil {
		n.logger.Warn("cannot save the members' identities in the data directory; trying again; if this repeats, check the disk", "error", err)
	}
	if err := errors.Join(n.data.SaveRecords(olddata.RecordsInterval), n.saveAgeTime(ageSaveStep)); err != nil {
		n.config.Fatal(err)
	}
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
		// Later updates of the identity may fail on a full disk or stall, which must not stop reads.
		caughtUp := refusal == nil && (n.caughtUp.Load() || n.identity.Follow() == nil || n.identity.SavedClusterID() != "")
		switch was := n.caughtUp.Swap(caughtUp); {
		case caughtUp && !was:
			n.logger.Info("caught up with the cluster's log", "node", n.config.NodeID, "index", n.machine.AppliedIndex())
		case was && !caughtUp:
			n.logger.Warn("this node is no longer ready, because a linearizable read failed; if this lasts, check with tally status that it reaches a quorum", "node", n.config.NodeID, "error", refusal)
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
