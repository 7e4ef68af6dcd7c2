package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"tally/cluster/internal/raftnode"
)

const (
	// raftStopTimeout is how long to wait for Raft to stop before closing its connections.
	// Otherwise each message to an unresponsive node would delay shutdown until the message times
	// out.
	raftStopTimeout = 100 * time.Millisecond
	// raftStopTimeoutClosed is the minimum time to wait for Raft to stop after closing its
	// connections. Raft may be reading hundreds of megabytes from the log.
	raftStopTimeoutClosed = 5 * time.Second
)

// ErrStillRunning means that Close has given up waiting for Raft. Raft panics if its storage is closed,
// so that must wait for RaftEnded.
var ErrStillRunning = fmt.Errorf("Raft did not end in time: %w", context.DeadlineExceeded)

// RaftEnded is closed when Raft no longer uses its storage. Call it only after Close.
func (n *Node) RaftEnded() <-chan struct{} { return n.raftEnded }

// AnnounceStop makes the node report that it is not ready. The node continues to work until Close,
// so that load balancers have time to send requests elsewhere.
func (n *Node) AnnounceStop() { n.stopping.Store(true) }

// Close stops the node cleanly: it refuses new changes, waits for requests in flight, transfers
// leadership and ends Raft. When ctx ends, it stops waiting and continues. All goroutines have
// ended when it returns, except for any that are stuck in disk I/O.
func (n *Node) Close(ctx context.Context) error {
	n.AnnounceStop()
	if !n.drain(ctx) {
		n.logger.Warn("stopping before all requests have finished; their clients may get outcome_unknown", "proposed", n.proposer.Unanswered.Load(), "forwarded", n.proposer.Forwarded.Load(), "reads", n.reading.Load())
	}
	n.resign(ctx)
	n.raft.Tasks.Cancel()
	return n.stop(ctx)
}

// drain refuses new changes and waits until all pending changes are answered, here or by the
// leader. It also waits for reads, unless there is no leader. It reports false if ctx ends first.
func (n *Node) drain(ctx context.Context) bool {
	n.proposer.Closing.Store(true)
	for n.changing() || n.reading.Load() > 0 && n.raft.LeaderID() != "" {
		// A draining leader blocks all changes in the cluster, so resign as soon as possible. Check
		// on every iteration, because this node can be elected while it drains.
		if n.raft.Ready() && n.proposer.Unanswered.Load() == 0 {
			n.resign(ctx)
		}
		if !raftnode.Sleep(ctx, time.Millisecond) {
			return false
		}
	}
	return true
}

// changing reports whether a change is in flight. It ignores the internal commands with which a new
// leader opens its term.
func (n *Node) changing() bool {
	opening := n.raft.Leads() && !n.raft.Ready()
	return n.proposer.Forwarded.Load() > 0 || n.proposer.Unanswered.Load() > 0 && !opening
}

// resign transfers leadership to another voter, if this node leads.
func (n *Node) resign(ctx context.Context) {
	const attemptsMax = 3 // retry in case the chosen successor dies
	// After this time the other nodes have elected a leader themselves, if they can.
	ctx, cancel := context.WithTimeout(ctx, 4*n.config.ElectionTimeout)
	defer cancel()
	for range attemptsMax {
		if !n.raft.Leads() || len(n.raft.Voters()) < 2 || ctx.Err() != nil {
			return
		}
		if n.config.LeaderPriority > 0 {
			n.exchange.Resignations.Add(n.config.NodeID, n.exchange.Wall())
		}
		if err := n.membership.Transfer(ctx, ""); err != nil {
			n.logger.Warn("cannot transfer leadership before stopping; writes may pause until the other voters elect a leader; check with tally status that they have done so", "error", err)
			continue
		}
		n.logger.Info("leadership transferred")
		// Followers forward changes to this node until they learn of the new leader. They can safely
		// retry a change that it refuses, whereas a closed connection would leave the outcome unknown.
		raftnode.Sleep(ctx, n.raft.Deadlines.Successor()) // then check again: this node may have been reelected
	}
}

// stop ends Raft, the connections and the tasks. It gives up when ctx has ended and
// raftStopTimeoutClosed has passed, because each of them may wait for a disk that hangs.
func (n *Node) stop(ctx context.Context) error {
	n.config.Storage.StopSnapshots()
	n.machine.Stop()
	failFutures := sync.OnceFunc(func() { close(n.raft.Stopped) })
	defer failFutures()
	ended, end := context.WithCancel(context.Background())
	n.raftEnded = ended.Done()
	var portErr, saveErr error // valid after the end
	go func() {
		defer end()
		portErr = n.stopRaft(failFutures)
		// Save the level, because it may have risen just now and older builds must not start. Save
		// the records, so that the next start notices if the newest changes are missing. Use a
		// separate goroutine, because on a disk failure Config.Fatal may exit the goroutine that
		// calls it.
		n.raft.Tasks.Start(func() { saveErr = errors.Join(n.identity.Follow(), n.data.SaveRecords(0), n.saveAgeTime(0)) })
		n.raft.Tasks.Close()
	}()
	if raftnode.Sleep(ended, raftStopTimeout+raftStopTimeoutClosed) {
		select {
		case <-ended.Done():
		case <-ctx.Done():
			if stall, _ := n.config.Storage.Stall(); stall >= n.raft.Deadlines.Disk() {
				return fmt.Errorf("the disk hangs, so %w", ErrStillRunning)
			}
			return ErrStillRunning
		}
	}
	return errors.Join(portErr, saveErr)
}

// stopRaft ends Raft, calls stopped, and closes the connections.
func (n *Node) stopRaft(stopped func()) error {
	ended, end := context.WithCancel(context.Background())
	go func() {
		defer end()
		_ = n.raft.Shutdown().Error() // always nil in v1.7.3
		_ = n.log.Flush()             // the store has reported its errors to Config.Fatal
		stopped()
	}()
	raftnode.Sleep(ended, raftStopTimeout)
	err := n.port.Close()
	<-ended.Done()
	return err
}
