package members

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
)

// successorSyncs is how many syncs a voter needs to catch up, or to begin an election.
const successorSyncs = 4

// Transfer makes another voter the leader: the one with the given ID, or the best if id is "".
func (m *Membership) Transfer(ctx context.Context, id string) *counter.Error {
	if id == m.Raft.ID {
		return nil
	}
	candidates, refusal := m.candidates(id)
	if refusal != nil {
		return refusal
	}
	successor, refusal := m.successor(ctx, candidates)
	if refusal != nil {
		return refusal
	}
	if refusal := m.stepDownFor(ctx, successor); refusal != nil {
		return refusal
	}
	return m.waitForSuccessor(ctx, id)
}

// candidates returns the voter with the given ID, or all other voters if id is "".
func (m *Membership) candidates(id string) ([]string, *counter.Error) {
	others := slices.DeleteFunc(m.Raft.Voters(), func(voter string) bool { return voter == m.Raft.ID })
	switch {
	case slices.Contains(others, id):
		return []string{id}, nil
	case id != "":
		return nil, counter.Errorf(counter.InvalidRequest, "%q is not a voter; to list the members, use \"tally members\" or GET /v1/cluster", id).WithParam("id")
	case len(others) == 0:
		return nil, counter.Errorf(counter.InvalidRequest, "%s is the only voter; add another first", m.Raft.ID)
	}
	return others, nil
}

// successor returns the best candidate that has answered, has applied all committed entries, and has
// stored the whole log. It waits briefly for a better one. Among equals, the first to answer wins.
//
// The library would also start a transfer to a voter that is down or behind. It refuses every
// proposal until the transfer fails, which may take longer than an election. After a second
// transfer to a slow voter, it refuses them until that voter has received all entries.
func (m *Membership) successor(ctx context.Context, candidates []string) (string, *counter.Error) {
	ctx, cancel := context.WithTimeout(ctx, m.Raft.Deadlines.Successor()+m.diskTime(candidates...))
	defer cancel()
	answers := make(chan message.NodeInfo, len(candidates))
	for _, id := range candidates {
		m.Raft.Tasks.Start(func() {
			if answer, err := m.waitCaughtUp(ctx, id, m.Raft.LastIndex()); err == nil {
				answers <- answer
			}
		})
	}
	view := m.Exchange.LastView()
	var caughtUp []string
	awaited := candidates
	headStart := time.After(m.Raft.Deadlines.Successor() / 2)
	for {
		select {
		case answer := <-answers:
			view = view.With(answer)
			caughtUp = append(caughtUp, answer.ID)
		case <-headStart:
			awaited = nil
		case <-ctx.Done():
			return "", counter.Errorf(counter.Overloaded, "leadership was not transferred: %s did not answer or lacks part of the log; see \"tally status\", and try again", strings.Join(candidates, " and "))
		}
		ranked := rank(view, slices.Concat(caughtUp, awaited))
		if len(ranked) > 0 && slices.Contains(caughtUp, ranked[0]) {
			return ranked[0], nil
		}
	}
}

// diskTime returns how much longer one step of a transfer may take on the disks of the voters.
func (m *Membership) diskTime(voters ...string) (longest time.Duration) {
	for _, id := range voters {
		longest = max(longest, successorSyncs*m.Exchange.LastView().Answers[id].Disk.Sync)
	}
	return min(longest, m.Raft.Deadlines.Pause())
}

// stepDownFor makes a voter begin an election, and waits until that ends this node's leadership.
//
// It first lets the changes in flight commit. The library would wait only until the successor has
// them, and leave their outcomes unknown. It also allows too little time for a leader's slow syncs.
func (m *Membership) stepDownFor(ctx context.Context, id string) *counter.Error {
	resume := m.Proposer.Pause()
	defer resume()
	pause, cancel := context.WithTimeout(ctx, m.Raft.Deadlines.Pause())
	defer cancel()
	if err := m.Proposer.WaitAnswered(pause); err != nil {
		return counter.Errorf(counter.Overloaded, "leadership was not transferred: the changes in flight did not commit in time; try again")
	}
	successor, _ := m.Raft.Server(id) // the library refuses a node that was removed meanwhile
	m.Exchange.StepDowns.Plan(m.Raft.CurrentTerm())
	undo := m.Guard.Begin(time.Now())
	err := m.Raft.Wait(ctx, m.Raft.LeadershipTransferToServer(successor.ID, successor.Address))
	switch {
	case err == nil || errors.Is(err, raft.ErrNotLeader):
		return raftnode.Outcome(err)
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		undo()
		return counter.Errorf(counter.Overloaded, "leadership was not transferred: %v; try again", err)
	}
	// The successor may have been told to start an election, and may still be storing its term.
	late, cancel := context.WithTimeout(ctx, m.diskTime(id))
	defer cancel()
	for m.Raft.Leads() {
		if !raftnode.Sleep(late, status.LeaderRetry) {
			return counter.Errorf(counter.OutcomeUnknown, "leadership was not transferred in time, but may be later (%v); see GET /v1/cluster before you try again", err)
		}
	}
	return nil
}

// waitForSuccessor waits until this node knows another leader. Unless id is "", it fails if that
// leader has a different ID. It also fails if this node is elected again.
func (m *Membership) waitForSuccessor(ctx context.Context, id string) *counter.Error {
	for {
		change := m.Leadership.Change()
		if leader := m.Raft.LeaderID(); leader != "" && leader != m.Raft.ID {
			if id != "" && leader != id {
				return counter.Errorf(counter.OutcomeUnknown, "leadership was given up, but %s was elected instead of %s; see GET /v1/cluster before you try again", leader, id)
			}
			return nil
		}
		if m.Raft.Ready() {
			return counter.Errorf(counter.OutcomeUnknown, "leadership was given up, but %s was elected again; see GET /v1/cluster before you try again", m.Raft.ID)
		}
		if m.Leadership.Wait(ctx, change) != nil {
			return counter.Errorf(counter.OutcomeUnknown, "leadership was given up but no new leader is known yet; see GET /v1/cluster before you try again")
		}
	}
}
