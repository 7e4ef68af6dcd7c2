package members

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"tally/cluster/internal/message"
	"tally/internal/replication/peer"
)

// mismatchLogDelay is how long a mismatch lasts before it is logged. Shorter ones are normal steps
// of a rolling update.
const mismatchLogDelay = 30 * time.Second

const (
	misfitAdvice = "correct --peers, or to join that cluster, first restart one of its members with the new list"
	splitAdvice  = "correct --peers, or keep the data of one cluster and empty the volumes of the other"
)

// fits reports whether the list of a new node describes the same cluster as the list of a member.
// Either one list continues the other, or the new one keeps most of the member's addresses. A single
// common address may be a typo in the list of another cluster.
func fits(joining, member *message.PeerList) bool {
	shorter, common := min(len(joining.Addresses), len(member.Addresses)), 0
	for _, address := range member.Addresses {
		if slices.Contains(joining.Addresses, address) {
			common++
		}
	}
	return slices.Equal(joining.Addresses[:shorter], member.Addresses[:shorter]) || common > max(1, len(member.Addresses)/2)
}

// admits reports whether the list of a new node fits that of a running member.
func (p *Peers) admits(joining *message.PeerList) bool {
	return joining != nil && slices.ContainsFunc(p.lists(p.lastAnswers()), func(l *message.PeerList) bool { return l != nil && fits(joining, l) })
}

// lists returns the lists of this node and of the answers. A node without --peers has nil.
func (p *Peers) lists(answers map[string]message.NodeInfo) []*message.PeerList {
	lists := []*message.PeerList{p.Describe()}
	for _, answer := range answers {
		lists = append(lists, answer.Peers)
	}
	return lists
}

// unknownVoters returns the voters of a list at whose addresses the cluster has no member. Such a
// list may have a typo, so it takes no vote away.
func (p *Peers) unknownVoters(list *message.PeerList) []string {
	return slices.DeleteFunc(slices.Clone(list.Addresses), func(address string) bool {
		_, found := p.memberAt(address)
		return found || !list.Votes(address)
	})
}

// difference names the setting in which another node differs from this one, or returns "".
func (p *Peers) difference(id string, list *message.PeerList) string {
	switch {
	case list == nil:
		return id + " runs without --peers"
	case !slices.Equal(list.Addresses, p.List.Addresses):
		return fmt.Sprintf("%s has --peers %s, but %s has %s", id, strings.Join(list.Addresses, ","), p.Raft.ID, strings.Join(p.List.Addresses, ","))
	case list.Voters != p.List.Voters:
		return fmt.Sprintf("%s has --voters %d, but %s has %d", id, list.Voters, p.Raft.ID, p.List.Voters)
	}
	return ""
}

// Mismatch describes how this member's list differs from the members, or from their lists. It
// returns "" if all agree.
func (p *Peers) Mismatch() string {
	if !p.Raft.Bootstrapped() {
		return ""
	}
	for _, address := range p.List.Addresses {
		if _, found := p.memberAt(address); !found {
			return fmt.Sprintf("--peers has %s, where the cluster has no member; correct the list, or start that node", address)
		}
	}
	for _, server := range p.Raft.Servers() {
		if !slices.Contains(p.List.Addresses, string(server.Address)) {
			return fmt.Sprintf("--peers lacks the member %s at %s; correct the list, or stop that node", server.ID, server.Address)
		}
	}
	answers := p.lastAnswers()
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if difference := p.difference(id, answers[id].Peers); difference != "" {
			return difference + "; make them equal"
		}
	}
	return ""
}

// Observe keeps the answers of the last round, and logs a mismatch once if it lasts.
func (p *Peers) Observe(answers map[string]message.NodeInfo) {
	p.mu.Lock()
	p.answers = answers
	p.mu.Unlock()
	if mismatch := p.Mismatch(); mismatch != p.mismatch {
		p.mismatch, p.mismatchSince = mismatch, time.Now()
	} else if mismatch != "" && !p.mismatchSince.IsZero() && time.Since(p.mismatchSince) >= mismatchLogDelay {
		p.Logger.Warn("the nodes disagree about the peers; give all nodes the same --peers and --voters", "node", p.Raft.ID, "reason", mismatch)
		p.mismatchSince = time.Time{}
	}
}

func (p *Peers) lastAnswers() map[string]message.NodeInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.answers
}

// checkUnknownVoters asks the listed voters that are no members for their cluster. If one belongs
// to another cluster, this node is ready only if most listed voters are members. Otherwise two clusters
// with one list could both be ready. A node that stops answering keeps its last answer.
func (p *Peers) checkUnknownVoters(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, p.Raft.Deadlines.Exchange())
	defer cancel()
	addresses := p.unknownVoters(&p.List)
	if p.awaitsOldCluster.Load() || p.HasReplacedOtherCluster() {
		addresses = nil // awaitOldCluster looks for the old nodes, and those that return must not stop this one
	}
	hellos := make([]peer.Hello, len(addresses))
	var asked sync.WaitGroup
	for i, address := range addresses {
		asked.Go(func() { hellos[i], _ = p.Port.Identify(ctx, address) })
	}
	asked.Wait()
	own := p.Identity.ClusterID()
	var foreign []string
	for i, address := range addresses {
		answered := hellos[i].PeerAddr == address
		if answered && cmp.Or(hellos[i].ClusterID, own) != own || !answered && slices.Contains(p.foreign, address) {
			foreign = append(foreign, address)
		}
	}
	problem := ""
	if own != "" && len(foreign) > 0 && 2*len(addresses) >= p.List.Voters {
		problem = fmt.Sprintf("another cluster than that of %s runs at %s; %s", p.Raft.ID, strings.Join(foreign, " and "), splitAdvice)
	}
	p.foreign = foreign
	p.otherCluster.Store(&problem)
}
