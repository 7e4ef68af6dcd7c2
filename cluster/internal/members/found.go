package members

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/fsm"
)

// found makes one attempt to found a cluster. All peers must be empty, including those that will
// not vote. The voters are then the initial members, and Bootstrapper does the rest.
func (p *Peers) found(ctx context.Context, answers []initialAnswer) (waiting string, err error) {
	b := Bootstrapper{Membership: p.Membership, Identity: p.Identity, fromBackup: p.Backup != nil}
	incarnations := map[string]string{}
	addVoter := func(id, incarnation, address string) {
		if p.List.Votes(address) {
			b.InitialCluster = append(b.InitialCluster, message.InitialMember{ID: id, PeerAddr: address})
			incarnations[id] = incarnation
		}
	}
	addVoter(p.Raft.ID, p.Identity.Incarnation(), p.Exchange.PeerAddr)
	level := uint8(p.Raft.Machine.HighestLevel())
	var reasons []string
	for _, answer := range answers {
		if reason := p.checkEmpty(answer); reason != "" {
			reasons = append(reasons, reason)
		}
		addVoter(answer.hello.NodeID, answer.hello.Incarnation, answer.member.PeerAddr)
		level = min(level, answer.hello.HighestLevel)
	}
	if len(reasons) > 0 {
		slices.Sort(reasons)
		return strings.Join(reasons, "; "), nil
	}
	// A cluster may have grown beyond this list, and lost the listed volumes. Its other members then
	// keep calling these addresses, and refuse the empty nodes that answer.
	if p.Members.Progress.IsRefused() {
		return "a cluster still has a member at this address; give this node the --peers of that cluster, or stop its nodes to begin a new one", nil
	}
	if p.Backup == nil {
		if refusal := p.refuseEmptyCluster(ctx, answers); refusal != "" {
			return refusal, nil
		}
	}
	if writer := writerOf(b.InitialCluster); writer != p.Raft.ID {
		return fmt.Sprintf("waiting for %s to found the cluster", writer), nil
	}
	if time.Since(p.listening) < p.Members.LastSeenMax() {
		return "listening for members of an existing cluster", nil
	}
	for _, answer := range answers {
		if id := answer.hello.ClusterID; id != "" && id != p.Identity.ClusterID() || answer.info.Term > 0 {
			return fmt.Sprintf("%s has begun to enter a cluster of which no peer has data; start it with an empty data directory", answer.hello.NodeID), nil
		}
	}
	if p.Backup == nil {
		return b.create(ctx, incarnations, level, b.writeFirstEntry)
	}
	// Read the backup first, so that a damaged one leaves all nodes empty.
	machine, err := p.readBackup(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot read the backup in --restore-from: %w", err)
	}
	active, _ := machine.ActiveLevel()
	return b.create(ctx, incarnations, uint8(active), func(_ context.Context, voters raft.Configuration) error {
		return p.installBackup(machine, voters)
	})
}

// checkEmpty returns why a peer's answer does not allow a new cluster, or "".
func (p *Peers) checkEmpty(answer initialAnswer) string {
	id, address := answer.hello.NodeID, answer.member.PeerAddr
	switch list := answer.info.Peers; {
	case answer.err != nil:
		return fmt.Sprintf("waiting for the peer at %s (%v)", address, answer.err)
	case len(answer.info.Members) > 0:
		return fmt.Sprintf("waiting for a leader in the cluster of %s", id)
	case p.difference(id, list) != "":
		return p.difference(id, list) + "; make them equal"
	case list.Restores != (p.Backup != nil):
		return fmt.Sprintf("only one of %s and %s has --restore-from; give it to all peers, or to none", id, p.Raft.ID)
	}
	return ""
}

// hasVoters reports whether the initial members of a plan are at the addresses of the voters.
func (p *Peers) hasVoters(plan message.BootstrapPlan) bool {
	return len(plan.InitialCluster) == p.List.Voters && !slices.ContainsFunc(plan.InitialCluster, func(member string) bool {
		_, address, _ := strings.Cut(member, "=")
		return !p.List.Votes(address)
	})
}

func (p *Peers) readBackup(ctx context.Context) (*fsm.Machine, error) {
	backup, err := p.Backup(ctx)
	if err != nil {
		return nil, err
	}
	machine := fsm.NewMachine(fsm.Config{HighestLevel: p.Raft.Machine.HighestLevel()})
	return machine, errors.Join(machine.Restore(io.NopCloser(backup)), backup.Close())
}

// installBackup makes the state of the machine this node's first snapshot. It takes the place of
// the first log entry: only this node has it, so only this node can win the first election.
func (p *Peers) installBackup(machine *fsm.Machine, voters raft.Configuration) error {
	index, term := machine.BeginCluster(p.Identity.ClusterID(), fsm.Member{ID: p.Raft.ID, Incarnation: p.Identity.Incarnation()}, time.Now())
	// Raft wants the size first. Encoding the state twice needs neither memory nor a file for it.
	var size byteCounter
	if err := machine.Backup(&size); err != nil {
		return err
	}
	reader, writer := io.Pipe()
	defer func() { _ = reader.Close() }() // ends the writer if Raft has stopped reading
	if !p.Raft.Tasks.Start(func() { writer.CloseWithError(machine.Backup(writer)) }) {
		return raft.ErrRaftShutdown
	}
	return p.Install(&raft.InstallSnapshotRequest{
		RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
		SnapshotVersion: raft.SnapshotVersionMax,
		Term:            max(term, p.Raft.CurrentTerm()),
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
