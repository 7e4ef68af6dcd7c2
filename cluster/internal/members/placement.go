package members

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/counter"
	"tally/fsm"
)

// newcomerTime is how long a node keeps a member that it has admitted although its own list lacks
// it. A rolling update should have brought the longer list to one of the other nodes by then.
const newcomerTime = time.Hour

// place is the leader's answer to a node with --peers that asks for its place. If the request asks for a voter, Serve then calls
// promote.
func (p *Peers) place(ctx context.Context, request Request) *counter.Error {
	if server, isMember := p.Raft.Server(request.ID); isMember {
		if server.Suffrage == raft.Voter && !request.Voter {
			return p.withdraw(ctx, request.ID, p.Raft.DemoteVoter)
		}
		return nil
	}
	if old, found := p.memberAt(request.PeerAddr); found {
		if err := p.displace(ctx, string(old.ID), request); err != nil {
			return err
		}
	}
	p.expect(request)
	return p.add(ctx, request)
}

// displace removes the member at whose address a new node runs. It first checks everything that
// could keep the new node out, because a removal is final.
func (p *Peers) displace(ctx context.Context, old string, request Request) *counter.Error {
	if _, err := p.checkNewMember(ctx, request); err != nil {
		return err
	}
	if _, recorded := p.Raft.Machine.Member(request.ID); !recorded && len(p.Raft.Machine.Members()) >= fsm.MembersMax {
		return counter.Errorf(counter.InvalidRequest, "the cluster has had %d members, which is the limit; move the data to a new cluster with tally backup and --restore-from", fsm.MembersMax)
	}
	if _, err := p.Exchange.AskMember(ctx, old); err == nil || old == p.Raft.ID {
		return counter.Errorf(counter.InvalidRequest, "%s, the member at %s, still runs; stop it, or give %s another address", old, request.PeerAddr, request.ID)
	}
	if err := p.remove(ctx, old); err != nil {
		return err
	}
	p.Logger.Info("removed a member because another node runs at its address", "removed", old, "node", request.ID, "address", request.PeerAddr)
	return nil
}

func (m *Membership) memberAt(address string) (raft.Server, bool) {
	for _, server := range m.Raft.Servers() {
		if string(server.Address) == address {
			return server, true
		}
	}
	return raft.Server{}, false
}

// expect records that a node joins which this node's list lacks. If it has started later than this
// node, its list is probably the newer one, and the cluster is growing.
func (p *Peers) expect(request Request) {
	if slices.Contains(p.List.Addresses, request.PeerAddr) || request.UptimeMs > time.Since(p.Started).Milliseconds() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.newcomers == nil {
		p.newcomers = map[string]time.Time{}
	}
	p.newcomers[request.PeerAddr] = time.Now()
}

// Describe returns this node's list for its status.
func (p *Peers) Describe() *message.PeerList {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.newcomers, func(_ string, since time.Time) bool { return time.Since(since) > newcomerTime })
	list := p.List
	list.Settled = p.Members.Life.Load().Settled
	list.Newcomers = slices.Sorted(maps.Keys(p.newcomers))
	return &list
}

// shrink makes the leader demote or retire the members that the lists no longer have. Both changes
// can be undone: a member that returns with its data asks for its place again.
func (p *Peers) shrink(ctx context.Context) {
	if !p.Raft.Ready() {
		return
	}
	if _, found := p.surplus(p.lastAnswers()); !found {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, p.RequestTimeout)
	defer cancel()
	err := p.exclusively(ctx, func() *counter.Error {
		answers := p.Exchange.AskAll(ctx)
		for {
			server, found := p.surplus(answers)
			if !found {
				return nil
			}
			change, done := p.Raft.RemoveServer, "removed a member that is down and no longer in --peers"
			if server.Suffrage == raft.Voter {
				change, done = p.Raft.DemoteVoter, "demoted a member to a non-voter, because it is down and no longer among the voters in --peers"
			}
			if err := p.withdraw(ctx, string(server.ID), change); err != nil {
				return err
			}
			p.Logger.Info(done, "node", server.ID, "address", server.Address)
		}
	})
	if err != nil {
		p.Logger.Warn("cannot yet remove or demote a member to match --peers and --voters; trying again", "error", err)
	}
}

// surplus returns a member that is down and should lose its vote, or should leave if it has none.
//
// During a rolling update the nodes have different lists, and nobody knows which is the newer one.
// A member leaves only if all listed nodes answer and none of them expects it.
func (p *Peers) surplus(answers map[string]message.NodeInfo) (raft.Server, bool) {
	lists := p.lists(answers)
	answered := func(server raft.Server) bool {
		_, ok := answers[string(server.ID)]
		return ok || string(server.ID) == p.Raft.ID
	}
	complete := !slices.ContainsFunc(p.List.Addresses, func(address string) bool {
		server, found := p.memberAt(address)
		return !found || !answered(server)
	})
	for _, server := range p.Raft.Servers() {
		if answered(server) || p.Members.Running(string(server.ID)) {
			continue
		}
		address := string(server.Address)
		expects := func(l *message.PeerList) bool {
			return l == nil || slices.Contains(l.Addresses, address) || slices.Contains(l.Newcomers, address)
		}
		voter := server.Suffrage == raft.Voter
		if voter && p.demotes(lists, address) || !voter && complete && !slices.ContainsFunc(lists, expects) {
			return server, true
		}
	}
	return raft.Server{}, false
}

// demotes reports whether the lists take the vote of the member at an address. That needs two lists,
// because one may have a typo. The list of a node that has just started suffices, so that the next
// restart of a rolling update does not cost the majority.
func (p *Peers) demotes(lists []*message.PeerList, address string) bool {
	against := slices.DeleteFunc(slices.Clone(lists), func(l *message.PeerList) bool {
		return l == nil || l.Votes(address) || len(l.UnknownVoters(p.Raft.Servers())) > 0
	})
	return len(against) > 1 || len(against) == 1 && !against[0].Settled
}
