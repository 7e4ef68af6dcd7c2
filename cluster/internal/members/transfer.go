package members

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/counter"
)

// Transfer makes another voter the leader: the one with the given ID, or any if id is "".
func (m *Membership) Transfer(ctx context.Context, id string) *counter.Error {
	if id == m.Raft.ID {
		return nil
	}
	successor, refusal := m.successor(ctx, id)
	if refusal != nil {
		return refusal
	}
	m.failedSuccessors.Store(string(successor.ID), true) // waitForSuccessor deletes it on success
	m.Exchange.StepDowns.Plan(m.Raft.CurrentTerm())
	undo := m.Guard.Begin(time.Now())
	if err := m.Raft.Wait(ctx, m.Raft.LeadershipTransferToServer(successor.ID, successor.Address)); err != nil {
		switch {
		case errors.Is(err, raft.ErrNotLeader):
			return raftnode.Outcome(err)
		case errors.Is(err, raft.ErrLeadershipTransferInProgress):
			undo()
			return counter.Errorf(counter.Overloaded, "leadership was not transferred: %v; try again", err)
		}
		// The successor may have been told to start an election.
		return counter.Errorf(counter.OutcomeUnknown, "leadership was not transferred in time, but may be later (%v); see GET /v1/cluster before you try again", err)
	}
	return m.waitForSuccessor(ctx, id)
}

// successor returns the voter with the given ID, or any voter if id is "". It returns
// only a voter that has answered, has applied all committed entries, and has stored the whole log.
//
// The library would also start a transfer to a voter that is down or behind. It refuses every
// proposal until the transfer fails, which may take longer than an election. After a second
// transfer to a slow voter, it refuses them until that voter has received all entries.
func (m *Membership) successor(ctx context.Context, id string) (raft.Server, *counter.Error) {
	ctx, cancel := context.WithTimeout(ctx, m.Raft.Deadlines.Successor())
	defer cancel()
	headStartEnds := time.Now().Add(m.Raft.Deadlines.Successor() / 2) // for higher priorities
	var candidates []string
	servers := m.Raft.Servers()
	caughtUp := make(chan raft.Server, len(servers))
	for _, server := range servers {
		candidate := string(server.ID)
		if candidate == m.Raft.ID || server.Suffrage != raft.Voter || (id != "" && id != candidate) {
			continue
		}
		candidates = append(candidates, candidate)
		if id == "" && m.Disks.BadSuccessor(candidate) {
			continue
		}
		m.Raft.Tasks.Start(func() {
			// A voter that failed before may be unable to win an election. Let others answer first.
			if _, failed := m.failedSuccessors.Load(candidate); failed && id == "" {
				raftnode.Sleep(ctx, rand.N(m.Raft.Deadlines.Successor()/2))
			}
			if m.waitCaughtUp(ctx, candidate, m.Raft.LastIndex()) != nil {
				return
			}
			if id == "" && m.isOutranked(candidate) {
				raftnode.Sleep(ctx, time.Until(headStartEnds))
			}
			caughtUp <- server
		})
	}
	switch {
	case len(candidates) == 0 && id != "":
		return raft.Server{}, counter.Errorf(counter.InvalidRequest, "%q is not a voter; to list the members, use \"tally members\" or GET /v1/cluster", id).WithParam("id")
	case len(candidates) == 0:
		return raft.Server{}, counter.Errorf(counter.InvalidRequest, "%s is the only voter; add another first", m.Raft.ID)
	}
	select {
	case server := <-caughtUp:
		return server, nil
	case <-ctx.Done():
		return raft.Server{}, counter.Errorf(counter.Overloaded, "leadership was not transferred: %s did not answer or lacks part of the log; start it and try again", strings.Join(candidates, " and "))
	}
}

// waitForSuccessor waits until this node knows another leader. Unless id is "", it fails if that
// leader has a different ID. It also fails if this node is elected again.
func (m *Membership) waitForSuccessor(ctx context.Context, id string) *counter.Error {
	for {
		change := m.Leadership.Change()
		if leader := m.Raft.LeaderID(); leader != "" && leader != m.Raft.ID {
			// If this node's majority needed a full disk, the new leader may need it too, and
			// transfer the leadership back. So it stays in failedSuccessors.
			if !m.Disks.NeedsFullVoters() {
				m.failedSuccessors.Delete(leader)
			}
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

// unreachableRoundsMax is how many status exchanges in a row an unreachable leader waits before
// each attempt to resign.
const unreachableRoundsMax = 3

// resignIfUnreachable transfers leadership if a majority of the voters runs, but cannot connect to
// this leader. Raft needs only the connections that the leader opens, but followers open their own
// to forward requests. A running voter that the leader cannot connect to counts too, because it
// knows no leader. resignIfUnreachable is called after each exchange.
func (m *Membership) resignIfUnreachable(ctx context.Context, answers map[string]message.NodeInfo) {
	voters := m.Raft.Voters()
	blocked := 0
	var successors []string
	for _, id := range voters {
		_, answered := answers[id]
		connectedBothWays := answered && time.Since(m.Members.Get(id).Asked) < m.Members.LastSeenMax()
		if connectedBothWays || !m.Members.Running(id) {
			continue
		}
		blocked++
		if answered {
			successors = append(successors, id)
		}
	}
	if !m.Raft.Ready() || blocked <= len(voters)/2 || len(successors) == 0 {
		m.unreachableRounds = 0
		return
	}
	if m.unreachableRounds++; m.unreachableRounds%unreachableRoundsMax != 0 {
		return
	}
	m.Logger.Warn("transferring leadership, because most voters do not connect to this node; check its address and firewall", "address", m.Exchange.PeerAddr)
	ctx, cancel := context.WithTimeout(ctx, m.Raft.Deadlines.Resign())
	defer cancel()
	// Even a successful transfer returns an error, because the successor cannot reach this node.
	// The choice is random, so that one faulty voter cannot make every attempt fail.
	_ = m.Serve(ctx, Request{Action: ActionTransfer, ID: successors[rand.IntN(len(successors))]})
}
