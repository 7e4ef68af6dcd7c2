package members

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/raftnode"
	"tally/counter"
	"tally/fsm"
)

// remove takes a member out of the Raft configuration and then records that its ID must never be
// reused.
func (m *Membership) remove(ctx context.Context, id string) *counter.Error {
	isMember := m.Raft.IsMember(id)
	if isMember {
		if err := m.withdraw(ctx, id, m.Raft.RemoveServer); err != nil {
			return err
		}
	}
	record, recorded := m.Raft.Machine.Member(id)
	switch {
	case record.Removed:
		return nil
	case !recorded && !isMember:
		return counter.Errorf(counter.InvalidRequest, "%q is not a member; to list the members, use \"tally members\" or GET /v1/cluster", id).WithParam("id")
	}
	removal := fsm.Member{ID: id, Incarnation: record.Incarnation, Removed: true}
	err := m.Proposer.ProposeCommand(ctx, &fsm.Command{Type: fsm.TypeMember, Member: removal}, false)
	if err != nil && isMember {
		return counter.Errorf(counter.OutcomeUnknown, "%s is out of the cluster, but could join again (%v); repeat the removal", id, err)
	}
	if err == nil && m.Raft.IsMember(id) {
		// An addition had timed out, and Raft was still writing it. The caller retries.
		return counter.Errorf(counter.OutcomeUnknown, "%s was added during its removal; repeat the removal", id)
	}
	return err
}

// withdraw takes a member's vote with change, which is Raft's RemoveServer or DemoteVoter. It does
// nothing if the node is not a member.
func (m *Membership) withdraw(ctx context.Context, id string, change func(raft.ServerID, uint64, time.Duration) raft.IndexFuture) *counter.Error {
	// The result of checkRemoval holds only for the current configuration, which an earlier request
	// may still change after its timeout.
	prevIndex := m.ConfigurationIndex()
	server, isMember := m.Raft.Server(id)
	if !isMember {
		return nil
	}
	if err := m.checkRemoval(ctx, server); err != nil {
		return err
	}
	if id == m.Raft.ID {
		// The next leader removes this node. If a leader removed itself, the cluster
		// would have no leader until the next election.
		if err := m.Transfer(ctx, ""); err != nil {
			return err
		}
		return counter.Errorf(counter.NotLeader, "%s has transferred leadership before its removal", id)
	}
	return raftnode.Outcome(m.Raft.Wait(ctx, change(server.ID, prevIndex, m.RequestTimeout)))
}

// checkRemoval refuses to remove a voter unless a majority of the remaining voters answers and has
// caught up. Otherwise the cluster would stop, and nobody could undo the removal. It asks the
// voters now, because one that answered a second ago may be down.
func (m *Membership) checkRemoval(ctx context.Context, server raft.Server) *counter.Error {
	if server.Suffrage != raft.Voter {
		return nil
	}
	remaining := slices.DeleteFunc(m.Raft.Voters(), func(id string) bool { return id == string(server.ID) })
	if len(remaining) == 0 {
		return counter.Errorf(counter.InvalidRequest, "%s is the last voter; a cluster needs one", server.ID).WithParam("id")
	}
	ctx, cancel := context.WithTimeout(ctx, m.Raft.Deadlines.Exchange())
	defer cancel()
	caughtUp := make(chan struct{}, len(remaining))
	for _, id := range remaining {
		if id == m.Raft.ID {
			caughtUp <- struct{}{}
			continue
		}
		m.Raft.Tasks.Start(func() {
			if _, err := m.waitCaughtUp(ctx, id, 0); err == nil {
				caughtUp <- struct{}{}
			}
		})
	}
	for count := range len(remaining)/2 + 1 {
		select {
		case <-caughtUp:
		case <-ctx.Done():
			return counter.Errorf(counter.InvalidRequest, "without %s only %d of %d voters would be up to date and the cluster would stop; start the others first, and wait until they are ready", server.ID, count, len(remaining)).WithParam("id")
		}
	}
	return nil
}
