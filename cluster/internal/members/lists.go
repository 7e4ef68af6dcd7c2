package members

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tally/cluster/internal/message"
)

// mismatchLogDelay is how long a mismatch lasts before it is logged. Shorter ones are normal steps
// of a rolling update.
const mismatchLogDelay = 30 * time.Second

// Peers compares this member's --peers with those of the others. placement.go has the leader's part, and the
// package lifecycle decides what a node asks for. See docs/decisions/0015-one-list-of-peers.md.
type Peers struct {
	*Membership
	List    message.PeerList
	Started time.Time // of this process

	// Only Observe uses these.
	mismatch      string
	mismatchSince time.Time // zero once the mismatch is logged

	mu        sync.Mutex
	newcomers map[string]time.Time // by address; see expect
	answers   map[string]message.NodeInfo
}

// admits reports whether the list of a new node fits that of a running member.
func (p *Peers) admits(joining *message.PeerList) bool {
	return joining != nil && slices.ContainsFunc(p.lists(p.lastAnswers()), func(l *message.PeerList) bool { return l != nil && joining.Fits(l) })
}

// lists returns the lists of this node and of the answers. A node without --peers has nil.
func (p *Peers) lists(answers map[string]message.NodeInfo) []*message.PeerList {
	lists := []*message.PeerList{p.Describe()}
	for _, answer := range answers {
		lists = append(lists, answer.Peers)
	}
	return lists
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
		if difference := p.List.Difference(p.Raft.ID, id, answers[id].Peers); difference != "" {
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
