package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/cluster/internal/status"
	"tally/cluster/internal/writes"
	"tally/counter"
	"tally/fsm"
)

// clockWait is how long a new leader waits for the remaining voters to report their time after
// a majority has done so.
const clockWait = 5 * time.Millisecond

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
		n.leadership.Notify()
		n.life.Called(lifecycle.Answer{})
		n.observeLeader()
		n.backoff.ResetIfLed()
		var retry <-chan time.Time
		if n.raft.Leads() && !n.raft.Ready() {
			if err := n.openTerm(); err != nil {
				n.logger.Debug("term is not open yet", "term", n.raft.CurrentTerm(), "error", err)
				retry = time.After(status.LeaderRetry)
			} else {
				n.metrics.leaderships.Inc()
				n.logger.Info("this node is now the leader", "node", n.config.NodeID, "term", n.raft.CurrentTerm())
			}
			n.leadership.Notify()
		}
		select {
		case <-n.raft.Tasks.Ctx.Done():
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
	if err := n.agreeOnTime(); err != nil {
		return err
	}
	propose := func(command fsm.Command) *counter.Error {
		return n.proposer.ProposeCommand(n.raft.Tasks.Ctx, &command, true)
	}
	// After the first term, this command serves only as a barrier: once it is applied, all entries
	// of earlier terms are applied too. Only then does this node know log time, and which members
	// were removed.
	self := fsm.Member{ID: n.config.NodeID, Incarnation: n.identity.Incarnation()}
	if err := propose(fsm.Command{Type: fsm.TypeMember, Member: self}); err != nil && !writes.IsFinal(err) {
		return err
	}
	n.updateClock()
	for _, member := range n.identity.Members() {
		if _, recorded := n.machine.Member(member.ID); recorded {
			continue
		}
		if err := propose(fsm.Command{Type: fsm.TypeMember, Member: member}); err != nil {
			return err
		}
	}
	n.life.AwaitFirstLook()
	if term := n.raft.CurrentTerm(); n.raft.Leads() {
		n.openedTerm.Store(term)
	}
	if err := propose(fsm.Command{Type: fsm.TypeTerm, ClusterID: n.identity.ClusterID(), Level: fsm.Level(n.identity.Level())}); err != nil {
		return err
	}
	return nil
}

// agreeOnTime makes sure that a new leader knows the clocks of a majority of the voters, or
// returns an error. The leader's own clock alone could put a time far in the future into
// the log. Log time never goes back, so all new idempotency keys would be too old until
// that time.
func (n *Node) agreeOnTime() error {
	voters := n.raft.Voters()
	if n.clock.Known(voters) < len(voters) {
		n.askVoters(voters)
	}
	known := n.clock.Known(voters) // count first, so that the median includes every counted clock
	n.updateClock()
	if known < len(voters)/2+1 {
		return fmt.Errorf("%d of %d voters have reported their time", known, len(voters))
	}
	return nil
}

// askVoters asks the voters for their clocks and waits until a majority has answered. It
// waits for the others no longer than clockWait, because the cluster accepts no changes
// meanwhile.
func (n *Node) askVoters(voters []string) {
	ctx, cancel := context.WithCancel(n.raft.Tasks.Ctx)
	defer cancel()
	answers := n.exchange.Ask(ctx, voters)
	for n.clock.Known(voters) <= len(voters)/2 {
		if _, more := <-answers; !more {
			return
		}
	}
	defer time.AfterFunc(clockWait, cancel).Stop()
	for range answers { // until all have answered or ctx has ended
	}
}

// updateClock uses the voters of this moment, because those of a view may have been removed since.
func (n *Node) updateClock() { n.clock.Update(n.raft.Voters(), n.machine.TimeMs()) }
