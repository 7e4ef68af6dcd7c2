package members

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/cluster/internal/message"
	"tally/cluster/internal/olddata"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/peer"
)

// found performs lifecycle.Found. It makes all initial members store the plan, and then writes the first
// data, which the others receive through normal replication. If the node crashes in between, its next start
// repeats this with the same cluster ID. See docs/decisions/0002-one-node-bootstraps.md.
//
// It returns why it must be tried again, or a permanent failure.
func (l *Life) found(ctx context.Context, action lifecycle.Action) (waiting, failure error) {
	plan := message.BootstrapPlan{
		ClusterID:      cmp.Or(l.Identity.ClusterID(), olddata.NewID()),
		InitialCluster: message.ListOf(action.Members), Incarnations: action.Incarnations, Level: action.Level,
	}
	if l.Backup == nil {
		if refusal := l.RefuseBootstrap(ctx); refusal != "" {
			return errors.New(refusal), nil
		}
	}
	if len(action.Members) == 0 {
		return nil, nil
	}
	begin := func(voters raft.Configuration) error { return l.Raft.Wait(ctx, l.Raft.BootstrapCluster(voters)) }
	text := "bootstrapped a new, empty cluster; if you expected existing data, stop the node, and check --data-dir and that its disk is mounted"
	if l.Backup != nil { // read it first, so that a damaged one leaves all nodes empty
		machine, err := l.readBackup(ctx)
		if err != nil {
			return nil, fmt.Errorf("%w: cannot read the backup in --restore-from: %w", olddata.ErrNotAdmitted, err)
		}
		active, _ := machine.ActiveLevel()
		plan.Level, text = uint8(active), "bootstrapped a new cluster from the backup in --restore-from"
		begin = func(voters raft.Configuration) error { return l.installBackup(machine, voters) }
	}
	if err := l.Identity.Confirm(l.Raft.ID, plan); err != nil {
		return err, nil
	}
	if err := l.sendPlan(ctx, plan, action.Members); err != nil {
		return err, nil
	}
	var voters raft.Configuration
	for _, member := range action.Members {
		voters.Servers = append(voters.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(member.ID), Address: raft.ServerAddress(member.PeerAddr)})
	}
	if err := begin(voters); err != nil {
		return nil, fmt.Errorf("cannot bootstrap the cluster: %w", err)
	}
	l.Logger.Warn(text, "node", l.Raft.ID, "cluster", plan.ClusterID, "members", plan.InitialCluster)
	return nil, nil
}

// sendPlan sends the plan to the other initial members. It returns the first failure.
func (l *Life) sendPlan(ctx context.Context, plan message.BootstrapPlan, members []message.InitialMember) error {
	for _, member := range members {
		if member.ID == l.Raft.ID {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, l.Raft.Deadlines.Exchange())
		reply, _, err := l.Port.CallAddr(ctx, member.PeerAddr, message.MethodBootstrap, message.ToJSON(plan))
		cancel()
		if err == nil {
			err = message.RefusalIn(reply)
		}
		if err != nil {
			return fmt.Errorf("%s at %s has not confirmed the initial cluster: %w", member.ID, member.PeerAddr, err)
		}
	}
	return nil
}

// HandlePlan stores the plan of the bootstrapping node and then confirms it.
func (l *Life) HandlePlan(call *peer.Call) {
	l.Raft.Tasks.Start(func() {
		var refusal *counter.Error
		if err := l.confirm(call); err != nil {
			refusal = counter.Errorf(counter.InvalidRequest, "%v", err)
		}
		message.ReplyEmpty(call, refusal)
	})
}

func (l *Life) confirm(call *peer.Call) error {
	var plan message.BootstrapPlan
	if err := json.Unmarshal(call.Payload, &plan); err != nil {
		return err
	}
	switch {
	// A nonzero term means that this node has voted in a cluster, even if its log is empty.
	case l.Raft.Bootstrapped() || l.Raft.CurrentTerm() > 0:
		return fmt.Errorf("%s has data", l.Raft.ID)
	case l.Backup == nil && l.Storage.IsSetAside():
		return errors.New(lifecycle.AwaitsRestore(l.Raft.ID))
	case l.Peers != nil && !l.Peers.hasVoters(plan):
		return fmt.Errorf("%s was started with other --peers or --voters", l.Raft.ID)
	case l.Peers == nil && !slices.Equal(plan.InitialCluster, message.ListOf(l.Intent.InitialCluster)):
		return fmt.Errorf("%s was started with another initial cluster", l.Raft.ID)
	case plan.Incarnations[l.Raft.ID] != l.Identity.Incarnation():
		return fmt.Errorf("%s was replaced a moment ago", l.Raft.ID)
	}
	return l.Identity.Confirm(call.From.NodeID, plan)
}

// hasVoters reports whether the initial members of a plan are at the addresses of the voters.
func (p *Peers) hasVoters(plan message.BootstrapPlan) bool {
	return len(plan.InitialCluster) == p.List.Voters && !slices.ContainsFunc(plan.InitialCluster, func(member string) bool {
		_, address, _ := strings.Cut(member, "=")
		return !p.List.Votes(address)
	})
}

func (l *Life) readBackup(ctx context.Context) (*fsm.Machine, error) {
	backup, err := l.Backup(ctx)
	if err != nil {
		return nil, err
	}
	machine := fsm.NewMachine(fsm.Config{HighestLevel: l.Raft.Machine.HighestLevel()})
	return machine, errors.Join(machine.Restore(io.NopCloser(backup)), backup.Close())
}

// installBackup makes the state of the machine this node's first snapshot. It takes the place of
// the first log entry: only this node has it, so only this node can win the first election.
func (l *Life) installBackup(machine *fsm.Machine, voters raft.Configuration) error {
	index, term := machine.BeginCluster(l.Identity.ClusterID(), fsm.Member{ID: l.Raft.ID, Incarnation: l.Identity.Incarnation()}, time.Now())
	// Raft wants the size first. Encoding the state twice needs neither memory nor a file for it.
	var size byteCounter
	if err := machine.Backup(&size); err != nil {
		return err
	}
	reader, writer := io.Pipe()
	defer func() { _ = reader.Close() }() // ends the writer if Raft has stopped reading
	if !l.Raft.Tasks.Start(func() { writer.CloseWithError(machine.Backup(writer)) }) {
		return raft.ErrRaftShutdown
	}
	return l.Install(&raft.InstallSnapshotRequest{
		ProtocolVersion: raft.ProtocolVersionMax,
		SnapshotVersion: raft.SnapshotVersionMax,
		Term:            max(term, l.Raft.CurrentTerm()),
		LastLogIndex:    index, LastLogTerm: term,
		Configuration: raft.EncodeConfiguration(voters), ConfigurationIndex: index,
		Size: int64(size),
	}, reader)
}

// byteCounter is a writer that only counts the bytes.
type byteCounter int64

func (c *byteCounter) Write(data []byte) (int, error) {
	*c += byteCounter(len(data))
	return len(data), nil
}
