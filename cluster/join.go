package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/peer"
)

const (
	// joinRetry is how long a node waits before it asks again to be added.
	joinRetry = 200 * time.Millisecond
	// joinLogEvery is the number of failed attempts per log message.
	joinLogEvery = 25
	// joinCheckInterval is how often a member checks that --join points to the cluster it belongs
	// to.
	joinCheckInterval = 5 * time.Second
)

// joiner makes this node a member of the cluster that --join names.
type joiner struct {
	config   *Config
	logger   hclog.Logger
	raft     *raftNode
	port     *peer.Port
	startID  string // random ID of this process
	exchange *exchange
	progress *progress
	// askLeader sends a request to the current leader, once.
	askLeader func(context.Context, membershipRequest) *counter.Error
	// otherCluster holds an error message if --join is known to point to a different cluster than
	// this node belongs to. Otherwise it is nil.
	otherCluster atomic.Pointer[string]
}

// run joins the cluster. If this node already is a member, it only checks --join.
func (j *joiner) run(ctx context.Context) {
	if j.inConfiguration() {
		j.checkAddresses(ctx)
		return
	}
	j.join(ctx)
}

// inConfiguration reports whether the latest Raft configuration has this node, with a vote if it
// wants one.
func (j *joiner) inConfiguration() bool {
	server, isMember := j.raft.server(j.config.NodeID)
	return isMember && (server.Suffrage == raft.Voter || j.config.NonVoter)
}

// join asks the members in Config.Join to add this node, and retries until one succeeds.
func (j *joiner) join(ctx context.Context) {
	request := membershipRequest{Action: actionAdd, ID: j.config.NodeID, PeerAddr: j.exchange.peerAddr, Voter: !j.config.NonVoter}
	for attempt := 0; ; attempt++ {
		for _, address := range j.config.Join {
			j.progress.set("asking " + address + " to let this node join")
			err := j.ask(ctx, address, request)
			if err == nil {
				j.logger.Info("joined the cluster", "node", j.config.NodeID)
				return
			}
			if errors.Is(err, peer.ErrNotSent) && j.port.AnswersHTTP(ctx, address) {
				j.config.Fatal(fmt.Errorf("%w: %s in --join is the port for clients; use the --peer-addr of that node", ErrNotAdmitted, address))
				return
			}
			var refused *peer.RefusedError
			// A refusal by this node is not fatal: it means that the peer was removed from the
			// cluster while this node was joining. Another member may still add this node.
			refuses := errors.As(err, &refused) && !refused.ByRemote && j.raft.bootstrapped()
			if refused != nil && !refuses || errors.Is(err, counter.InvalidRequest) && !isUnreachable(err) {
				j.config.Fatal(fmt.Errorf("%w: %s does not let it join: %w", ErrNotAdmitted, address, err))
				return
			}
			j.progress.set(fmt.Sprintf("%s did not let this node join yet: %v", address, err))
			if attempt%joinLogEvery == 0 {
				j.logger.Info("cannot join yet", "address", address, "error", err)
			}
		}
		if !sleep(ctx, joinRetry) {
			return
		}
	}
}

// ask sends the request to one address. If an operator or an earlier attempt has already added this
// node, ask tries the leader first, because the address may never answer.
func (j *joiner) ask(ctx context.Context, address string, request membershipRequest) error {
	ctx, cancel := context.WithTimeout(ctx, j.config.RequestTimeout)
	defer cancel()
	if j.inConfiguration() && j.askLeader(ctx, request) == nil {
		return nil
	}
	reply, from, err := j.port.CallAddr(ctx, address, methodMembership, toJSON(request))
	if err != nil {
		return err
	}
	if from.StartID == j.startID {
		return errors.New("it is this node's own address; name a member's")
	}
	return refusalIn(reply)
}

// isUnreachable reports whether the leader could not reach this node at its address. The
// network may be interrupted, so joining is tried again.
func isUnreachable(err error) bool {
	var refusal *counter.Error
	return errors.As(err, &refusal) && refusal.Param == paramPeerAddr
}

// checkAddresses verifies that --join points to this node's own cluster. It polls the addresses
// until a member answers or a round passes without a refusal. While another cluster refuses this
// node, the node reports not ready, so that operators do not assume it has joined.
//
// The check is not repeated after that. Otherwise, if members of a lost cluster came back at these
// addresses, they would make the replacement cluster's nodes unready.
func (j *joiner) checkAddresses(ctx context.Context) {
	for {
		var refused *peer.RefusedError
		for _, address := range j.config.Join {
			hello, _, err := j.exchange.identify(ctx, address)
			if err == nil && hello.NodeID != j.config.NodeID && hello.ClusterID != "" {
				j.otherCluster.Store(nil)
				return
			}
			// Only a refusal by the peer indicates a different cluster. A refusal by this node
			// means that the peer is a former member.
			if errors.As(err, &refused) && refused.ByRemote {
				problem := fmt.Sprintf("%s has data of a cluster and cannot join that of %s: %s; if %[1]s was recovered or restored, keep its data and stop the old nodes",
					j.config.NodeID, address, refused.Reason)
				j.otherCluster.Store(&problem)
			}
		}
		if refused == nil {
			j.otherCluster.Store(nil)
			return
		}
		if !sleep(ctx, joinCheckInterval) {
			return
		}
	}
}

// wrongCluster returns an error message if --join or --initial-cluster describes a different
// cluster than this node belongs to, and "" otherwise. The initial cluster may list former members.
func (n *Node) wrongCluster() string {
	if problem := n.joiner.otherCluster.Load(); problem != nil {
		return *problem
	}
	known := map[string]bool{}
	for _, server := range n.raft.configuration() {
		known[string(server.ID)] = true
	}
	for _, member := range slices.Concat(n.machine.Members(), n.identity.members()) {
		known[member.ID] = true
	}
	var unknown []string
	for _, member := range n.config.InitialCluster {
		if !known[member.ID] {
			unknown = append(unknown, member.ID)
		}
	}
	if len(unknown) == 0 {
		return ""
	}
	return fmt.Sprintf("the initial cluster names %s, never a member of the cluster that %s has data of; to add a node, start it with an empty data directory and --join %s",
		strings.Join(unknown, " and "), n.config.NodeID, n.exchange.peerAddr)
}
