package members

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/olddata"
	"tally/cluster/internal/raftnode"
	"tally/counter"
	"tally/internal/replication/peer"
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

// Joiner makes this node a member of the cluster that --join names.
type Joiner struct {
	*Membership
	Join     []string // peer addresses of members
	NonVoter bool
	StartID  string // random ID of this process
	// OtherCluster holds an error message if --join is known to point to a different cluster than
	// this node belongs to. Otherwise it is nil.
	OtherCluster atomic.Pointer[string]
}

// Run joins the cluster. If this node already is a member, it only checks --join.
func (j *Joiner) Run(ctx context.Context) {
	if j.inConfiguration() {
		j.checkAddresses(ctx)
		return
	}
	j.join(ctx)
}

// inConfiguration reports whether the latest Raft configuration has this node, with a vote if it
// wants one.
func (j *Joiner) inConfiguration() bool {
	server, isMember := j.Raft.Server(j.Raft.ID)
	return isMember && (server.Suffrage == raft.Voter || j.NonVoter)
}

// join asks the members in Join to add this node, and retries until one succeeds.
func (j *Joiner) join(ctx context.Context) {
	request := Request{Action: ActionAdd, ID: j.Raft.ID, PeerAddr: j.Exchange.PeerAddr, Voter: !j.NonVoter}
	for attempt := 0; ; attempt++ {
		for _, address := range j.Join {
			j.ReadSetAside()
			j.Members.Progress.Set(j.explain("asking " + address + " to let this node join"))
			err := j.ask(ctx, address, request)
			if err == nil {
				j.Logger.Info("joined the cluster", "node", j.Raft.ID)
				return
			}
			if errors.Is(err, peer.ErrNotSent) && j.Port.AnswersHTTP(ctx, address) {
				j.Fatal(fmt.Errorf("%w: %s in --join is the port for clients; use the --peer-addr of that node", olddata.ErrNotAdmitted, address))
				return
			}
			var refused *peer.RefusedError
			// A refusal by this node is not fatal: it means that the peer was removed from the
			// cluster while this node was joining. Another member may still add this node.
			refuses := errors.As(err, &refused) && !refused.ByRemote && j.Raft.Bootstrapped()
			// After a set-aside, the refusal may come from an old node that has not been stopped yet.
			mayBeOld := refused != nil && refused.ByRemote && j.Exchange.SetAside.Load()
			if refused != nil && !refuses && !mayBeOld || errors.Is(err, counter.InvalidRequest) && !isUnreachable(err) {
				j.Fatal(fmt.Errorf("%w: %s does not let it join: %w", olddata.ErrNotAdmitted, address, err))
				return
			}
			reason := j.explain(err.Error())
			if mayBeOld {
				reason = explainRefusal(address, refused)
			}
			j.Members.Progress.Set(fmt.Sprintf("%s did not let this node join yet: %s", address, reason))
			if attempt%joinLogEvery == 0 {
				j.Logger.Info("cannot join yet through the member at this address; trying again", "address", address, "error", reason)
			}
		}
		if !raftnode.Sleep(ctx, joinRetry) {
			return
		}
	}
}

// ask sends the request to one address. If an operator or an earlier attempt has already added this
// node, ask tries the leader first, because the address may never answer.
func (j *Joiner) ask(ctx context.Context, address string, request Request) error {
	ctx, cancel := context.WithTimeout(ctx, j.RequestTimeout)
	defer cancel()
	if j.inConfiguration() && j.Route(ctx, request) == nil {
		return nil
	}
	reply, from, err := j.Port.CallAddr(ctx, address, message.MethodMembership, message.ToJSON(request))
	if err != nil {
		return err
	}
	if from.StartID == j.StartID {
		return errors.New("it is this node's own address; name a member's")
	}
	return message.RefusalIn(reply)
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
func (j *Joiner) checkAddresses(ctx context.Context) {
	for {
		var refused *peer.RefusedError
		for _, address := range j.Join {
			hello, _, err := j.Exchange.Identify(ctx, address)
			if err == nil && hello.NodeID != j.Raft.ID && hello.ClusterID != "" {
				j.OtherCluster.Store(nil)
				return
			}
			// Only a refusal by the peer indicates a different cluster. A refusal by this node
			// means that the peer is a former member.
			if errors.As(err, &refused) && refused.ByRemote {
				problem := fmt.Sprintf("%s has data of a cluster and cannot join that of %s: %s", j.Raft.ID, address, refused.Reason)
				j.OtherCluster.Store(&problem)
			}
		}
		if refused == nil || j.HasReplacedOtherCluster() {
			j.OtherCluster.Store(nil)
			return
		}
		if !raftnode.Sleep(ctx, joinCheckInterval) {
			return
		}
	}
}
