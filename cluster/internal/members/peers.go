package members

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/olddata"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
)

// peersLogInterval is how often a node logs what it waits for.
const peersLogInterval = 5 * time.Second

// Peers keeps this node in the cluster that --peers describes: it founds the cluster, joins it, or
// asks for a change of its vote. placement.go has the leader's part, and lists.go compares the
// lists. See docs/decisions/0015-one-list-of-peers.md.
type Peers struct {
	*Membership
	List     message.PeerList
	Identity *olddata.Identity
	Started  time.Time // of this process
	// Backup opens the state with which a new cluster begins. If it is nil, the state is empty.
	Backup func(context.Context) (io.ReadCloser, error)
	// Install passes a snapshot to this node's Raft, as if a leader had sent it.
	Install func(*raft.InstallSnapshotRequest, io.Reader) error

	settled      atomic.Bool            // see Unsettled
	otherCluster atomic.Pointer[string] // see checkUnknownVoters; nil until it has run

	// Only Run uses these.
	listening time.Time // since when other nodes can call this one
	foreign   []string  // listed addresses at which another cluster has answered

	// Only observe uses these.
	mismatch      string
	mismatchSince time.Time // zero once the mismatch is logged

	mu        sync.Mutex
	newcomers map[string]time.Time // by address; see expect
	answers   map[string]message.NodeInfo
}

// Run works until ctx ends. Each step starts from what the nodes report now, so a crash or a new
// leader needs no special care.
func (p *Peers) Run(ctx context.Context) {
	p.listening = time.Now()
	var logged time.Time
	for {
		waiting, err := p.step(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			p.Fatal(fmt.Errorf("%w: %w", olddata.ErrNotAdmitted, err))
			return
		}
		p.Members.Progress.Set(waiting)
		if waiting != "" && time.Since(logged) >= peersLogInterval {
			logged = time.Now()
			p.Logger.Info("waiting for the peers", "node", p.Raft.ID, "reason", waiting)
		}
		pause := status.ExchangeInterval
		if !p.settled.Load() {
			pause = joinRetry
		}
		if !raftnode.Sleep(ctx, pause) {
			return
		}
	}
}

// Unsettled returns what a node that has just started still waits for, or "". Until then it is not
// ready, so a rolling update does not stop the next node while a majority depends on that one.
func (p *Peers) Unsettled() string {
	otherCluster := p.otherCluster.Load()
	if otherCluster != nil && *otherCluster != "" && !p.HasReplacedOtherCluster() { // the claim may have been made during the check
		return *otherCluster
	}
	if p.settled.Load() {
		return ""
	}
	if !p.placed() {
		return strings.TrimSuffix(fmt.Sprintf("the vote of %s does not match --voters yet: %s", p.Raft.ID, &p.Members.Progress), ": ")
	}
	if unknown := p.unknownVoters(&p.List); len(unknown) > 0 {
		if otherCluster == nil {
			return "asking " + strings.Join(unknown, " and ") + " for their cluster"
		}
		return "" // this list takes no vote away
	}
	// Only this process's own contact counts: the others may have heard of a node just before it ended.
	for _, server := range p.Raft.Servers() {
		id := string(server.ID)
		if id != p.Raft.ID && server.Suffrage == raft.Voter && !p.List.Votes(string(server.Address)) && !p.Members.Get(id).Reachable() {
			return fmt.Sprintf("%s is down and not among the voters in --peers; waiting until it has lost its vote", id)
		}
	}
	return ""
}

// placed reports whether this node's configuration has it with the vote that the list gives it.
func (p *Peers) placed() bool {
	server, isMember := p.Raft.Server(p.Raft.ID)
	return isMember && (server.Suffrage == raft.Voter) == p.List.Votes(p.Exchange.PeerAddr)
}

// step returns what this node waits for, or an error if the failure is permanent.
func (p *Peers) step(ctx context.Context) (waiting string, err error) {
	if p.placed() && p.Raft.LeaderID() != "" {
		p.Members.Lost.Store(nil)
		p.shrink(ctx)
		p.checkUnknownVoters(ctx)
		waiting = p.Unsettled()
		if waiting == "" {
			p.settled.Store(true)
		}
		return waiting, nil
	}
	answers := p.askPeers(ctx, p.List.Addresses)
	if split := twoClusters(answers); split != "" {
		p.Members.Lost.Store(nil)
		return split, nil
	}
	if i := slices.IndexFunc(answers, func(a initialAnswer) bool { return a.info.Leader != "" }); i >= 0 {
		p.Members.Lost.Store(nil)
		return p.askForPlace(ctx, answers[i]), nil
	}
	lost := p.lostMajority(ctx, answers)
	p.Members.Lost.Store(lost)
	if lost != nil {
		return *lost, nil
	}
	if p.Raft.Bootstrapped() {
		return "no peer knows a leader", nil
	}
	p.ReadSetAside()
	waiting, err = p.found(ctx, answers)
	if hasData := func(a initialAnswer) bool { return len(a.info.Members) > 0 }; p.Backup == nil && !slices.ContainsFunc(answers, hasData) {
		waiting = p.explain(waiting)
	}
	return waiting, err
}

// askPeers asks the other nodes at the addresses. A name may lead to an IP address that has passed
// to another node, and a typo may lead to another cluster. Such answers count as failures.
func (p *Peers) askPeers(ctx context.Context, addresses []string) []initialAnswer {
	var others []message.InitialMember
	for _, address := range addresses {
		if address != p.Exchange.PeerAddr {
			others = append(others, message.InitialMember{PeerAddr: address})
		}
	}
	answers := p.identify(ctx, others)
	for i, answer := range answers {
		var err error
		switch list := answer.info.Peers; {
		case answer.err != nil:
			continue
		case answer.hello.PeerAddr != answer.member.PeerAddr:
			err = fmt.Errorf("the node there advertises %s; check DNS, --peers and its --advertise-peer-addr", answer.hello.PeerAddr)
		case p.Identity.ClusterID() == "" && len(answer.info.Members) > 0 && list != nil && !fits(&p.List, list):
			err = fmt.Errorf("it is in another cluster: %s; %s", p.difference(answer.hello.NodeID, list), misfitAdvice)
		default:
			continue
		}
		answers[i] = initialAnswer{member: answer.member, err: err}
	}
	return answers
}

// twoClusters returns why an empty node joins no cluster if its peers have data of two, or "".
func twoClusters(answers []initialAnswer) string {
	var first *message.NodeInfo
	for _, answer := range answers {
		switch info := &answer.info; {
		case len(info.Members) == 0 || info.ClusterID == "":
		case first == nil:
			first = info
		case first.ClusterID != info.ClusterID:
			return fmt.Sprintf("%s and %s belong to different clusters; %s", first.ID, info.ID, splitAdvice)
		}
	}
	return ""
}

// askForPlace sends this node's request to the leader, through a peer that knows it.
func (p *Peers) askForPlace(ctx context.Context, via initialAnswer) (waiting string) {
	// A node that the leader has taken out may still find itself in its own configuration.
	if p.placed() && slices.Contains(via.info.Members, p.Raft.ID) {
		return ""
	}
	address := p.Exchange.PeerAddr
	if unknown := p.unknownVoters(&p.List); len(unknown) > 0 && !p.List.Votes(address) && slices.Contains(p.Raft.Voters(), p.Raft.ID) {
		return fmt.Sprintf("it keeps its vote while the voter %s in --peers is no member; correct the list, or start that node", unknown[0])
	}
	ctx, cancel := context.WithTimeout(ctx, p.RequestTimeout)
	defer cancel()
	request := Request{Action: actionPlace, ID: p.Raft.ID, PeerAddr: address, Voter: p.List.Votes(address), UptimeMs: time.Since(p.Started).Milliseconds()}
	reply, _, err := p.Port.CallAddr(ctx, via.member.PeerAddr, message.MethodMembership, message.ToJSON(request))
	if err == nil {
		err = message.RefusalIn(reply)
	}
	if err != nil {
		return fmt.Sprintf("%s has not given this node its place yet: %v", via.info.Leader, err)
	}
	return "waiting for the log of " + via.info.Leader
}
