package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/peer"
	"tally/storage"
)

// bootstrapRetry is how long an initial member waits before it asks the others again.
const bootstrapRetry = 200 * time.Millisecond

// ErrNotAdmitted means that this node is exiting because it cannot become a member. Either the
// other nodes refuse it, or its configured addresses are wrong. Restarting alone does not help.
var ErrNotAdmitted = errors.New("this node cannot become a member")

// bootstrapper forms a cluster from the initial members. First, all of them confirm that they have
// no data and the same member list. The member with the smallest ID then writes the first Raft
// configuration, which the others receive through normal replication. See
// docs/decisions/0002-one-node-bootstraps.md.
type bootstrapper struct {
	config   *Config
	logger   hclog.Logger
	raft     *raftNode
	port     *peer.Port
	exchange *exchange
	identity *identity
	progress *progress
}

// bootstrapPlan describes the cluster to be created. Every initial member stores the plan before
// the first log entry is written.
type bootstrapPlan struct {
	ClusterID      string            `json:"clusterId"`
	InitialCluster []string          `json:"initialCluster"`
	Incarnations   map[string]string `json:"incarnations"` // of all initial members, by ID
	Level          uint8             `json:"level"`        // highest level that all of them support
}

// listOf returns the members as "id=address", sorted, so that lists can be compared.
func listOf(members []Member) []string {
	list := make([]string, 0, len(members))
	for _, m := range members {
		list = append(list, m.ID+"="+m.PeerAddr)
	}
	slices.Sort(list)
	return list
}

// writerOf returns the ID of the initial member that writes the first entry of the log.
func writerOf(members []Member) string {
	return slices.MinFunc(members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) }).ID
}

// checkOwnAddress returns an error if this node's advertised peer address differs from its address
// in the initial cluster. It does not check nodes that already belong to a cluster, because they
// may have moved since the list was written.
func checkOwnAddress(config *Config, identity *identity) error {
	if identity.clusterID() != "" {
		return nil
	}
	advertised := cmp.Or(config.AdvertisePeerAddr, config.PeerAddr)
	for _, member := range config.InitialCluster {
		if member.ID == config.NodeID && member.PeerAddr != advertised {
			return fmt.Errorf("%s advertises the peer address %s, but the initial cluster has %s for it; make them equal", member.ID, advertised, member.PeerAddr)
		}
	}
	return nil
}

// run polls the other initial members until this node has a Raft configuration.
func (b *bootstrapper) run(ctx context.Context) {
	logged := ""
	for !b.raft.bootstrapped() {
		reason, err := b.try(ctx)
		switch {
		case ctx.Err() != nil || b.raft.bootstrapped():
			return
		case err != nil:
			b.config.Fatal(err)
			return
		}
		b.progress.set(reason)
		if reason != logged {
			b.logger.Info("not in a cluster yet", "node", b.config.NodeID, "reason", reason)
			logged = reason
		}
		if !sleep(ctx, bootstrapRetry) {
			return
		}
	}
}

// try makes one attempt to bootstrap. It returns a description of what this node is still waiting
// for, or an error if the failure is permanent.
func (b *bootstrapper) try(ctx context.Context) (waiting string, err error) {
	answers := b.askAll(ctx)
	incarnations := map[string]string{b.config.NodeID: b.identity.incarnation()}
	level := uint8(b.raft.machine.HighestLevel())
	var reasons []string
	for _, answer := range answers {
		reason, err := b.check(answer)
		if err != nil && b.identity.clusterID() == "" {
			return "", fmt.Errorf("%w: %w", ErrNotAdmitted, err)
		}
		// A node that has confirmed a plan already belongs to a cluster, so the error is not fatal.
		// The leader will contact this node, regardless of what now runs at the listed addresses.
		if err != nil {
			reason = err.Error()
		}
		if reason != "" {
			reasons = append(reasons, reason)
		}
		incarnations[answer.member.ID] = answer.hello.Incarnation
		level = min(level, answer.hello.HighestLevel)
	}
	if len(reasons) > 0 {
		return strings.Join(reasons, "; "), nil
	}
	if writer := writerOf(b.config.InitialCluster); writer != b.config.NodeID {
		return fmt.Sprintf("waiting for %s to bootstrap the cluster", writer), nil
	}
	return b.create(ctx, incarnations, level)
}

// initialAnswer is the reply from one address in Config.InitialCluster.
type initialAnswer struct {
	member Member // from Config.InitialCluster
	hello  peer.Hello
	info   nodeInfo
	err    error
}

// askAll asks all other initial members at once. Refusals come first in the result,
// because they explain more than other errors.
func (b *bootstrapper) askAll(ctx context.Context) []initialAnswer {
	var answers []initialAnswer
	for _, member := range b.config.InitialCluster {
		if member.ID != b.config.NodeID {
			answers = append(answers, initialAnswer{member: member})
		}
	}
	var asked sync.WaitGroup
	for i := range answers {
		answer := &answers[i]
		asked.Go(func() {
			answer.hello, answer.info, answer.err = b.exchange.identify(ctx, answer.member.PeerAddr)
		})
	}
	asked.Wait()
	order := func(err error) int {
		if errors.As(err, new(*peer.RefusedError)) {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(answers, func(a, b initialAnswer) int { return order(a.err) - order(b.err) })
	return answers
}

// check examines the reply of another initial member. It returns "" if the member is ready, a
// reason to keep waiting, or an error if the failure is permanent.
func (b *bootstrapper) check(answer initialAnswer) (waiting string, err error) {
	self, id, address := b.config.NodeID, answer.member.ID, answer.member.PeerAddr
	var refused *peer.RefusedError
	switch {
	case errors.As(answer.err, &refused) && refused.ByRemote:
		return "", fmt.Errorf("the node at %s refuses it: %s", address, refused.Reason)
	case refused != nil: // this node refused the peer; wait until the peer is fixed
		return refused.Reason, nil
	case answer.err != nil:
		waiting = fmt.Sprintf("waiting for the initial member %s at %s; start it", id, address)
		if failed := new(net.OpError); !errors.As(answer.err, &failed) || failed.Op != "dial" {
			waiting += ", or if it runs, check this address and the --peer-tls flags of both nodes"
		}
		return waiting, nil
	case answer.hello.NodeID != id:
		return "", fmt.Errorf("the node at %s is %s, not %s; correct the initial cluster", address, answer.hello.NodeID, id)
	case slices.Contains(answer.info.Members, self):
		return fmt.Sprintf("waiting for the log of the cluster of %s", id), nil
	case len(answer.info.Members) > 0:
		return "", fmt.Errorf("%s already has a cluster without %s (members: %s); start %s with --join %s instead of --initial-cluster",
			id, self, strings.Join(answer.info.Members, ", "), self, address)
	}
	if answer.hello.ClusterID != "" && b.identity.clusterID() == "" && writerOf(b.config.InitialCluster) == self {
		return fmt.Sprintf("%s has confirmed a bootstrap by an earlier data directory of %s; restart it with an empty one", id, self), nil
	}
	if own := listOf(b.config.InitialCluster); !slices.Equal(answer.info.InitialCluster, own) {
		return fmt.Sprintf("%s was started with another initial cluster (%s) than %s (%s); correct one of them and restart that node",
			id, cmp.Or(strings.Join(answer.info.InitialCluster, ","), "none"), self, strings.Join(own, ",")), nil
	}
	return "", nil
}

// create makes all initial members store the plan, and then writes the first entry of
// the log. If the node crashes in between, its next start repeats this with the same
// cluster ID.
func (b *bootstrapper) create(ctx context.Context, incarnations map[string]string, level uint8) (waiting string, err error) {
	plan := bootstrapPlan{
		ClusterID:      cmp.Or(b.identity.clusterID(), newID()),
		InitialCluster: listOf(b.config.InitialCluster),
		Incarnations:   incarnations,
		Level:          level,
	}
	if err := b.identity.confirm(b.config.NodeID, plan); err != nil {
		return err.Error(), nil
	}
	if waiting := b.sendPlan(ctx, plan); waiting != "" {
		return waiting, nil
	}
	var servers []raft.Server
	for _, member := range b.config.InitialCluster {
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(member.ID), Address: raft.ServerAddress(member.PeerAddr)})
	}
	if err := b.raft.wait(ctx, b.raft.BootstrapCluster(raft.Configuration{Servers: servers})); err != nil {
		return "", fmt.Errorf("cannot bootstrap the cluster: %w", err)
	}
	b.logger.Info("cluster bootstrapped", "node", b.config.NodeID, "cluster", plan.ClusterID, "members", plan.InitialCluster)
	return "", nil
}

// sendPlan sends the plan to the other initial members. It returns "" if all of them stored it, and
// otherwise describes the first failure.
func (b *bootstrapper) sendPlan(ctx context.Context, plan bootstrapPlan) (waiting string) {
	for _, member := range b.config.InitialCluster {
		if member.ID == b.config.NodeID {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
		reply, _, err := b.port.CallAddr(ctx, member.PeerAddr, methodBootstrap, toJSON(plan))
		cancel()
		if err == nil {
			err = refusalIn(reply)
		}
		if err != nil {
			return fmt.Sprintf("%s at %s has not confirmed the initial cluster: %v", member.ID, member.PeerAddr, err)
		}
	}
	return ""
}

// handlePlan stores the plan of the bootstrapping node and then confirms it.
func (b *bootstrapper) handlePlan(call *peer.Call) {
	b.raft.tasks.start(func() {
		var refusal *counter.Error
		if err := b.confirm(call); err != nil {
			refusal = counter.Errorf(counter.InvalidRequest, "%v", err)
		}
		replyEmpty(call, refusal)
	})
}

func (b *bootstrapper) confirm(call *peer.Call) error {
	var plan bootstrapPlan
	if err := json.Unmarshal(call.Payload, &plan); err != nil {
		return err
	}
	switch {
	// A nonzero term means that this node has voted in a cluster, even if its log is empty.
	case b.raft.bootstrapped() || b.raft.CurrentTerm() > 0:
		return fmt.Errorf("%s has data", b.config.NodeID)
	case !slices.Equal(plan.InitialCluster, listOf(b.config.InitialCluster)):
		return fmt.Errorf("%s was started with another initial cluster", b.config.NodeID)
	case plan.Incarnations[b.config.NodeID] != b.identity.incarnation():
		return fmt.Errorf("%s was replaced a moment ago", b.config.NodeID)
	}
	return b.identity.confirm(call.From.NodeID, plan)
}

// finishBootstrap resets the term after an interrupted bootstrap, so that it can be
// repeated. The library writes term 1 and then the first entry. If it finds a term
// without an entry, it refuses to bootstrap. Term 1 never comes from an election, because
// the first election has term 2.
func finishBootstrap(store *storage.Store) error {
	term, last, err := endOfData(store)
	if err != nil || term != 1 || last > 0 {
		return err
	}
	return store.Stable.SetUint64(currentTermKey, 0)
}

// currentTermKey is the stable store key under which Raft saves the current term.
var currentTermKey = []byte("CurrentTerm")

// newID returns 128 random bits as hexadecimal digits.
func newID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails (crypto/rand)
	return hex.EncodeToString(id[:])
}
