package cluster

import (
	"context"
	"time"

	"tally/cluster/internal/raftnode"
	"tally/counter"
	"tally/fsm"
)

const (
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
	// expireStepsMax limits how many steps are taken at once, to make up for a slow commit.
	expireStepsMax = 16
	// expireLate is the age of the backlog from which removal follows the load.
	expireLate = 2 * expireInterval
	// expireCommandsMax limits the expire commands that are proposed together.
	expireCommandsMax = 256
	// expireFullInterval is the time between expire commands while the disks are nearly full. The
	// remaining space is for votes and membership changes.
	expireFullInterval = 10 * time.Second
	// idleMax is how long log time may stand still. Old results leave the idempotency table, and old
	// entries the log, only when it advances.
	idleMax = 3 * time.Hour
)

// expire removes expired counters and undoes expired holds while this node leads, until ctx ends.
// Its commands also advance the log time of an idle cluster.
func (n *Node) expire(ctx context.Context) {
	pause := expireInterval
	var latency time.Duration // of the last proposal
	var idle idleClock
	for raftnode.Sleep(ctx, pause) {
		pause = expireInterval
		created := n.proposer.Expiring.Swap(0)
		stampMaxMs := idle.nowMs(n.machine.TimeMs(), n.config.Monotonic())
		if !n.raft.Ready() {
			continue
		}
		if n.hasExpired() {
			stampMaxMs = 0
		} else if !n.needsCommand(stampMaxMs) {
			continue
		}
		count, backlogPause := uint64(expireCountMax), expirePause
		if n.machine.TimeMs() < n.proposer.BacklogMs.Load()+time.Second.Milliseconds() {
			count, backlogPause = expireHurriedMax, 0
		}
		if n.expiryBacklog() > expireLate {
			// Between distant nodes, one commit takes the time of several steps.
			count *= uint64(min(1+latency/expirePause, expireStepsMax))
			// Twice as many as callers have added, so that the backlog shrinks under any load.
			count += 2 * uint64(created)
		}
		began := time.Now()
		err := n.proposeExpiry(ctx, count, stampMaxMs)
		latency = time.Since(began)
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

// proposeExpiry removes about count of each sort, with commands that are small enough not to block the
// state machine. It leaves most of ProposalsMax to clients. stampMaxMs limits their time, unless it is 0.
func (n *Node) proposeExpiry(ctx context.Context, count uint64, stampMaxMs int64) *counter.Error {
	command := fsm.Command{Type: fsm.TypeExpire, ExpireMax: min(count, expireHurriedMax)}
	copies := min(1+int((count-1)/expireHurriedMax), expireCommandsMax, 1+n.config.ProposalsMax/4)
	return n.proposer.ProposeCopies(ctx, &command, copies, stampMaxMs)
}

// expiryBacklog returns how long ago the oldest thing expired that is not removed yet.
func (n *Node) expiryBacklog() time.Duration {
	lateMs := max(0, n.Now().UnixMilli()-n.machine.NextDeadline())
	return time.Duration(lateMs) * time.Millisecond
}

func (n *Node) hasExpired() bool { return n.machine.NextDeadline() <= n.Now().UnixMilli() }

// needsCommand reports whether the state has waited for a command for more than idleMax, both by the
// cluster's time and by that of an idleClock.
func (n *Node) needsCommand(idleNowMs int64) bool {
	return n.machine.IdleSinceMs() < min(n.Now().UnixMilli(), idleNowMs)-idleMax.Milliseconds()
}

// An idleClock continues log time with the monotonic clock. Log time never goes back, so a command that
// nobody has asked for must not put the time of a wrong wall clock into the log.
type idleClock struct {
	logTimeMs int64
	seen      time.Duration // the monotonic time at which logTimeMs was first seen
}

func (c *idleClock) nowMs(logTimeMs int64, monotonic time.Duration) int64 {
	if logTimeMs != c.logTimeMs {
		c.logTimeMs, c.seen = logTimeMs, monotonic
	}
	return logTimeMs + (monotonic - c.seen).Milliseconds()
}

// ExpireDue reads Config.Clock again, and returns when everything that is due has expired. A leader
// soon does both by itself, so this is only for tests that move the clock. It fails on a follower.
func (n *Node) ExpireDue(ctx context.Context) error {
	n.updateClock()
	n.age.CatchUp()
	for { // at least one command, which advances log time
		if err := n.proposer.ProposeCommand(ctx, &fsm.Command{Type: fsm.TypeExpire, ExpireMax: expireHurriedMax}, false); err != nil {
			return err
		}
		if !n.hasExpired() {
			return nil
		}
	}
}
