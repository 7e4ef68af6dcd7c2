package members

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/olddata"
	"tally/cluster/internal/raftnode"
	"tally/counter"
	"tally/internal/replication/peer"
)

// bootstrapRetry is how long an initial member waits before it asks the others again.
const bootstrapRetry = 200 * time.Millisecond

// Bootstrapper forms a cluster from the initial members. First, all of them confirm that they have
// no data and the same member list. The member with the smallest ID then writes the first Raft
// configuration, which the others receive through normal replication. See
// docs/decisions/0002-one-node-bootstraps.md.
type Bootstrapper struct {
	*Membership
	InitialCluster []message.InitialMember
	Identity       *olddata.Identity

	joining    bool // see joiningKey
	fromBackup bool // the new cluster begins with the data of a backup
}

// writerOf returns the ID of the initial member that writes the first entry of the log.
func writerOf(members []message.InitialMember) string {
	return slices.MinFunc(members, func(a, b message.InitialMember) int { return strings.Compare(a.ID, b.ID) }).ID
}

// Run polls the other initial members until this node has a Raft configuration. If one of them was
// restored, Run joins its cluster instead, and polls until this node is a voter.
func (b *Bootstrapper) Run(ctx context.Context) {
	if err := b.loadJoining(); err != nil {
		b.Fatal(err)
		return
	}
	logged := ""
	for !b.isDone() {
		reason, err := b.try(ctx)
		switch {
		case ctx.Err() != nil || b.isDone():
			return
		case err != nil:
			b.Fatal(err)
			return
		}
		b.Members.Progress.Set(reason)
		if reason != logged {
			b.Logger.Info("not in a cluster yet", "node", b.Raft.ID, "reason", reason)
			logged = reason
		}
		if !raftnode.Sleep(ctx, bootstrapRetry) {
			return
		}
	}
}

func (b *Bootstrapper) isDone() bool {
	return b.Raft.Bootstrapped() && (!b.joining || b.Members.Removed())
}

// try makes one attempt to bootstrap. It returns a description of what this node is still waiting
// for, or an error if the failure is permanent.
func (b *Bootstrapper) try(ctx context.Context) (waiting string, err error) {
	if b.Raft.Bootstrapped() && b.Route(ctx, b.voterRequest()) == nil { // the listed nodes may be gone by now
		return "", b.setJoining(false)
	}
	b.ReadSetAside()
	answers := b.identify(ctx, b.InitialCluster)
	if restored := b.restoredAmong(answers); len(restored) > 0 {
		return b.joinRestored(ctx, restored)
	}
	if b.Raft.Bootstrapped() {
		return "waiting for a leader that makes this node a voter", nil
	}
	incarnations := map[string]string{b.Raft.ID: b.Identity.Incarnation()}
	level := uint8(b.Raft.Machine.HighestLevel())
	var reasons []string
	for _, answer := range answers {
		if refused, ok := errors.AsType[*peer.RefusedError](answer.err); ok && refused.ByRemote && b.Exchange.SetAside.Load() {
			return explainRefusal(answer.member.PeerAddr, refused), nil
		}
		reason, err := b.check(answer)
		if err != nil && b.Identity.ClusterID() == "" && !b.Exchange.SetAside.Load() {
			return "", fmt.Errorf("%w: %w", olddata.ErrNotAdmitted, err)
		}
		// A node that has confirmed a plan already belongs to a cluster, so the error is not fatal.
		// The leader will contact this node, regardless of what now runs at the listed addresses.
		// After a set-aside, the answer may come from an old node that has not been stopped yet.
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
		return b.explain(strings.Join(reasons, "; ")), nil
	}
	if refusal := b.refuseEmptyCluster(ctx, answers); refusal != "" {
		return b.explain(refusal), nil
	}
	if writer := writerOf(b.InitialCluster); writer != b.Raft.ID {
		return fmt.Sprintf("waiting for %s to bootstrap the cluster", writer), nil
	}
	return b.create(ctx, incarnations, level, b.writeFirstEntry)
}

// initialAnswer is the reply from one listed address.
type initialAnswer struct {
	member message.InitialMember // as listed; --peers has no IDs
	hello  peer.Hello
	info   message.NodeInfo
	err    error
}

// identify asks the listed nodes at once, except this one. Refusals come first in the result,
// because they explain more than other errors.
func (m *Membership) identify(ctx context.Context, list []message.InitialMember) []initialAnswer {
	var answers []initialAnswer
	for _, member := range list {
		if member.ID != m.Raft.ID {
			answers = append(answers, initialAnswer{member: member})
		}
	}
	var asked sync.WaitGroup
	for i := range answers {
		answer := &answers[i]
		asked.Go(func() {
			answer.hello, answer.info, answer.err = m.Exchange.Identify(ctx, answer.member.PeerAddr)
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
func (b *Bootstrapper) check(answer initialAnswer) (waiting string, err error) {
	self, id, address := b.Raft.ID, answer.member.ID, answer.member.PeerAddr
	var refused *peer.RefusedError
	switch {
	case errors.As(answer.err, &refused) && refused.ByRemote:
		return "", fmt.Errorf("the node at %s refuses this node: %s", address, refused.Reason)
	case refused != nil: // this node refused the peer; wait until the peer is fixed
		return refused.Reason, nil
	case errors.As(answer.err, new(*net.DNSError)):
		// The error is left out because its UDP port changes, and Run logs every new reason.
		return fmt.Sprintf("waiting for the initial member %s at %s, whose host name does not resolve; check the name and DNS (the name of a container may resolve only while it runs)", id, address), nil
	case answer.err != nil:
		waiting = fmt.Sprintf("waiting for the initial member %s at %s; start it", id, address)
		if failed := new(net.OpError); !errors.As(answer.err, &failed) || failed.Op != "dial" {
			waiting += ", or if it runs, check this address and the --peer-tls flags of both nodes"
		}
		return waiting, nil
	case answer.hello.NodeID != id:
		return "", fmt.Errorf("the node at %s is %s, not %s; correct the initial cluster", address, answer.hello.NodeID, id)
	case slices.Contains(answer.info.Members, self):
		return fmt.Sprintf("waiting for the log of the cluster of %s, which already lists this node as a member; if this lasts, check with tally status that the cluster has a leader", id), nil
	case len(answer.info.Members) > 0:
		return "", fmt.Errorf("%s already has a cluster without %s (members: %s); start %s with --join %s instead of --initial-cluster",
			id, self, strings.Join(answer.info.Members, ", "), self, address)
	}
	if answer.hello.ClusterID != "" && b.Identity.ClusterID() == "" && writerOf(b.InitialCluster) == self {
		return fmt.Sprintf("%s has confirmed a bootstrap by an earlier data directory of %s; restart %s with an empty data directory", id, self, id), nil
	}
	if own := message.ListOf(b.InitialCluster); !slices.Equal(answer.info.InitialCluster, own) {
		return fmt.Sprintf("%s was started with another initial cluster (%s) than %s (%s); correct one of them and restart that node",
			id, cmp.Or(strings.Join(answer.info.InitialCluster, ","), "none"), self, strings.Join(own, ",")), nil
	}
	return "", nil
}

// create makes all initial members store the plan, and then calls begin to write the first
// data. If the node crashes in between, its next start repeats this with the same
// cluster ID.
func (b *Bootstrapper) create(ctx context.Context, incarnations map[string]string, level uint8, begin func(context.Context, raft.Configuration) error) (waiting string, err error) {
	plan := message.BootstrapPlan{
		ClusterID:      cmp.Or(b.Identity.ClusterID(), olddata.NewID()),
		InitialCluster: message.ListOf(b.InitialCluster),
		Incarnations:   incarnations,
		Level:          level,
	}
	if err := b.Identity.Confirm(b.Raft.ID, plan); err != nil {
		return err.Error(), nil
	}
	if waiting := b.sendPlan(ctx, plan); waiting != "" {
		return waiting, nil
	}
	var servers []raft.Server
	for _, member := range b.InitialCluster {
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(member.ID), Address: raft.ServerAddress(member.PeerAddr)})
	}
	if err := begin(ctx, raft.Configuration{Servers: servers}); err != nil {
		return "", fmt.Errorf("cannot bootstrap the cluster: %w", err)
	}
	text := "bootstrapped a new, empty cluster; if you expected existing data, stop the node, and check --data-dir and that its disk is mounted"
	if b.fromBackup {
		text = "bootstrapped a new cluster from the backup in --restore-from"
	}
	b.Logger.Warn(text, "node", b.Raft.ID, "cluster", plan.ClusterID, "members", plan.InitialCluster)
	return "", nil
}

func (b *Bootstrapper) writeFirstEntry(ctx context.Context, voters raft.Configuration) error {
	return b.Raft.Wait(ctx, b.Raft.BootstrapCluster(voters))
}

// sendPlan sends the plan to the other initial members. It returns "" if all of them stored it, and
// otherwise describes the first failure.
func (b *Bootstrapper) sendPlan(ctx context.Context, plan message.BootstrapPlan) (waiting string) {
	for _, member := range b.InitialCluster {
		if member.ID == b.Raft.ID {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, b.Raft.Deadlines.Exchange())
		reply, _, err := b.Port.CallAddr(ctx, member.PeerAddr, message.MethodBootstrap, message.ToJSON(plan))
		cancel()
		if err == nil {
			err = message.RefusalIn(reply)
		}
		if err != nil {
			return fmt.Sprintf("%s at %s has not confirmed the initial cluster: %v", member.ID, member.PeerAddr, err)
		}
	}
	return ""
}

// HandlePlan stores the plan of the bootstrapping node and then confirms it.
func (b *Bootstrapper) HandlePlan(call *peer.Call) {
	b.Raft.Tasks.Start(func() {
		var refusal *counter.Error
		if err := b.confirm(call); err != nil {
			refusal = counter.Errorf(counter.InvalidRequest, "%v", err)
		}
		message.ReplyEmpty(call, refusal)
	})
}

func (b *Bootstrapper) confirm(call *peer.Call) error {
	var plan message.BootstrapPlan
	if err := json.Unmarshal(call.Payload, &plan); err != nil {
		return err
	}
	switch {
	// A nonzero term means that this node has voted in a cluster, even if its log is empty.
	case b.Raft.Bootstrapped() || b.Raft.CurrentTerm() > 0:
		return fmt.Errorf("%s has data", b.Raft.ID)
	case b.Exchange.SetAside.Load() && (b.Peers == nil || b.Peers.Backup == nil):
		return errors.New(awaitsRestore(b.Raft.ID))
	case b.Peers != nil && !b.Peers.hasVoters(plan):
		return fmt.Errorf("%s was started with other --peers or --voters", b.Raft.ID)
	case b.Peers == nil && !slices.Equal(plan.InitialCluster, message.ListOf(b.InitialCluster)):
		return fmt.Errorf("%s was started with another initial cluster", b.Raft.ID)
	case plan.Incarnations[b.Raft.ID] != b.Identity.Incarnation():
		return fmt.Errorf("%s was replaced a moment ago", b.Raft.ID)
	}
	return b.Identity.Confirm(call.From.NodeID, plan)
}
