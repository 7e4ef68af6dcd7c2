package cluster

import (
	"context"
	"time"

	"tally/fsm"
)

const (
	// expireInterval is how often the leader checks whether counters or holds have expired.
	expireInterval = 100 * time.Millisecond
	// expireCountMax is roughly how many counters and holds one expire command removes. It limits
	// how long the command blocks the state machine.
	expireCountMax = 256
	// expirePause is the pause between expire commands while there is a backlog, so that other
	// changes and watchers can keep up.
	expirePause = 10 * time.Millisecond
	// expireFullInterval is the time between expire commands while the disks are nearly full. The
	// remaining space is for votes and membership changes.
	expireFullInterval = 10 * time.Second
)

// expire removes expired counters and undoes expired holds while this node leads, until ctx ends.
func (n *Node) expire(ctx context.Context) {
	pause := expireInterval
	for sleep(ctx, pause) {
		pause = expireInterval
		if !n.raft.ready() || !n.hasExpired() {
			continue
		}
		err := n.proposer.proposeCommand(ctx, &fsm.Command{Type: fsm.TypeExpire, ExpireMax: expireCountMax}, false)
		switch {
		case err != nil:
			n.logger.Debug("cannot remove what has expired", "error", err)
		case n.disk.refuse() != nil:
			pause = expireFullInterval
		case n.hasExpired():
			pause = expirePause
		}
	}
}

func (n *Node) hasExpired() bool { return n.machine.NextDeadline() <= n.limits.nowMs() }
