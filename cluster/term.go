package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
)

// watchLeadership wakes requests that wait for a leader, and calls openTerm whenever this node
// becomes leader.
func (n *Node) watchLeadership() {
	// A queue of one observation is enough. Raft drops further ones instead of blocking.
	observations := make(chan raft.Observation, 1)
	observer := raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	})
	n.raft.RegisterObserver(observer)
	defer n.raft.DeregisterObserver(observer)

	for {
		n.leadership.notify()
		var retry <-chan time.Time
		if n.raft.leads() && !n.raft.ready() {
			if err := n.openTerm(); err != nil {
				n.logger.Debug("term is not open yet", "term", n.raft.CurrentTerm(), "error", err)
				retry = time.After(leaderRetry)
			} else {
				n.metrics.leaderships.Inc()
				n.logger.Info("leading", "node", n.config.NodeID, "term", n.raft.CurrentTerm())
			}
			n.leadership.notify()
		}
		select {
		case <-n.tasks.ctx.Done():
			return
		case <-observations:
		case <-retry:
		}
	}
}

// openTerm proposes a new leader's first commands: member records, then the term command that makes
// the leader ready. This order puts the incarnations of the initial members in the log before any
// mutation, so that a member that loses its disk is always detected.
func (n *Node) openTerm() error {
	if err := n.clock.agree(n.tasks.ctx, n.exchange); err != nil {
		return err
	}
	propose := func(command fsm.Command) *counter.Error {
		return n.proposer.proposeCommand(n.tasks.ctx, &command, true)
	}
	// After the first term, this command serves only as a barrier: once it is applied, all entries
	// of earlier terms are applied too. Only then does this node know log time, and which members
	// were removed.
	self := fsm.Member{ID: n.config.NodeID, Incarnation: n.identity.incarnation()}
	if err := propose(fsm.Command{Type: fsm.TypeMember, Member: self}); err != nil && !isFinal(err) {
		return err
	}
	n.clock.update()
	for _, member := range n.identity.members() {
		if _, recorded := n.machine.Member(member.ID); recorded {
			continue
		}
		if err := propose(fsm.Command{Type: fsm.TypeMember, Member: member}); err != nil {
			return err
		}
	}
	if err := propose(fsm.Command{Type: fsm.TypeTerm, ClusterID: n.identity.clusterID(), Level: fsm.Level(n.identity.level())}); err != nil {
		return err
	}
	return nil
}
