package cluster

import (
	"context"
	"time"

	"tally/cluster/internal/members"
	"tally/cluster/internal/olddata"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
	"tally/fsm"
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

	// expireInterval is how often the leader checks whether counters or holds have expired.
	expireInterval = 100 * time.Millisecond
	// expireCountMax is roughly how many counters, holds and contributions one expire command removes,
	// of each. It limits how long the command blocks the state machine.
	expireCountMax = 256
	// expirePause is the pause between expire commands while there is a backlog, so that other
	// changes and watchers can keep up.
	expirePause = 10 * time.Millisecond
	// expireHurriedMax replaces expireCountMax while changes wait for the backlog of their groups. There
	// is no pause then.
	expireHurriedMax = 1024
	// expireFullInterval is the time between expire commands while the disks are nearly full. The
	// remaining space is for votes and membership changes.
	expireFullInterval = 10 * time.Second
)

// exchangePeriodically requests the status of the other members once a second until the node
// closes. It publishes each round as one view to the metrics, the disk status and the membership.
// After each round it also saves the identity and the records, and updates the clock.
func (n *Node) exchangePeriodically() {
	ticker := time.NewTicker(status.ExchangeInterval)
	defer ticker.Stop()
	for {
		view := n.exchange.Round(n.raft.Tasks.Ctx)
		n.metrics.observe(view)
		if err := n.identity.Follow(); err != nil {
			n.logger.Warn("cannot save the identities of the members; trying again", "error", err)
		}
		if err := n.data.SaveRecords(olddata.RecordsInterval); err != nil {
			n.config.Fatal(err)
			return
		}
		n.config.Excluded(n.members.Exclusion())
		n.updateClock()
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

// resignForSpace makes another voter the leader and reports whether that succeeded. It takes no
// longer than diskInterval, so that free space is noticed soon.
func (n *Node) resignForSpace(ctx context.Context) bool {
	if len(n.raft.Voters()) < 2 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, diskInterval)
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

// expire removes expired counters and undoes expired holds while this node leads, until ctx ends.
func (n *Node) expire(ctx context.Context) {
	pause := expireInterval
	for raftnode.Sleep(ctx, pause) {
		pause = expireInterval
		if !n.raft.Ready() || !n.hasExpired() {
			continue
		}
		count, backlogPause := uint64(expireCountMax), expirePause
		if n.machine.TimeMs() < n.proposer.BacklogMs.Load()+time.Second.Milliseconds() {
			count, backlogPause = expireHurriedMax, 0
		}
		err := n.proposer.ProposeCommand(ctx, &fsm.Command{Type: fsm.TypeExpire, ExpireMax: count}, false)
		switch {
		case err != nil:
			n.logger.Debug("cannot remove what has expired", "error", err)
		case n.disk.Refuse() != nil:
			pause = expireFullInterval
		case n.hasExpired():
			pause = backlogPause
		}
	}
}

func (n *Node) hasExpired() bool { return n.machine.NextDeadline() <= n.Now().UnixMilli() }

// ExpireDue reads Config.Clock again, and returns when everything that is due has expired. A leader
// soon does both by itself, so this is only for tests that move the clock. It fails on a follower.
func (n *Node) ExpireDue(ctx context.Context) error {
	n.updateClock()
	for { // at least one command, which advances log time
		if err := n.proposer.ProposeCommand(ctx, &fsm.Command{Type: fsm.TypeExpire, ExpireMax: expireHurriedMax}, false); err != nil {
			return err
		}
		if !n.hasExpired() {
			return nil
		}
	}
}
