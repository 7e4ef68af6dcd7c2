package cluster

import (
	"context"
	"math"

	"tally/cluster/internal/compaction"
	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
	"tally/counter"
)

// Archive is the continuous backup of a node. The members exchange what they know about it.
type Archive interface {
	Status() counter.Archive
	// Run returns a text that the members pass on to each other.
	Run() string
	// Hear receives the Status and the Run of another member, about once a second.
	Hear(status counter.Archive, run string, leads bool)
	// RefuseBootstrap returns why empty nodes must not begin an empty cluster, or "".
	RefuseBootstrap(ctx context.Context) string
}

// Leading reports whether this node has opened the newest term in its state. Unlike Leader, that
// stays true until the node applies the first commands of a successor, even after Close. It is false
// while the node refuses clients around a restore, or its series would look like the current one.
func (n *Node) Leading() bool {
	term := n.openedTerm.Load()
	return term != 0 && term == n.machine.AppliedTermCommand() && n.Refuse() == nil
}

// CatchUp waits until the state has everything that was committed before the call.
func (n *Node) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.config.RequestTimeout)
	defer cancel()
	if _, refusal := n.readIndexes.WaitLinearizable(ctx, counter.Caller{}); refusal != nil {
		return refusal
	}
	return nil
}

// describeArchive is status.Exchange.Archive.
func (n *Node) describeArchive() *message.Archive {
	if n.config.Archive == nil {
		return nil
	}
	return &message.Archive{Archive: n.config.Archive.Status(), Run: n.config.Archive.Run()}
}

// unarchived is compaction.Compactor.Unarchived. A log with a fixed number of entries does not grow
// for the archive. Nor does one without a size limit, because a broken archive would fill the disk.
func (n *Node) unarchived() *compaction.Unarchived {
	if n.config.Archive == nil || !n.config.ScaleWithState || n.config.LogBytesMax == 0 {
		return nil
	}
	return &compaction.Unarchived{
		Archived: n.archived,
		BytesMax: n.config.LogBytesMax / 2, // the other half is for the entries after the snapshot
	}
}

// archived is compaction.Compactor.Archived.
func (n *Node) archived() uint64 {
	if n.config.Archive == nil {
		return math.MaxUint64
	}
	return n.config.Archive.Status().Revision
}

// refuseBootstrap is members.Life.RefuseBootstrap.
func (n *Node) refuseBootstrap(ctx context.Context) string {
	// A node with a cluster ID has passed this check, and its cluster may have a series by now.
	if n.config.Archive == nil || n.identity.ClusterID() != "" {
		return ""
	}
	return n.config.Archive.RefuseBootstrap(ctx)
}

// hearArchive passes on what the other members have said in a round.
func (n *Node) hearArchive(view status.View) {
	for id, answer := range view.Answers {
		if n.config.Archive != nil && answer.Archive != nil {
			n.config.Archive.Hear(answer.Archive.Archive, answer.Archive.Run, id == view.Leader && !n.Leading())
		}
	}
}

// archiveOf returns the leader's status of the archive. Without one, the worst of the others counts.
func archiveOf(answers map[string]message.NodeInfo) (worst *counter.Archive) {
	for _, answer := range answers {
		switch {
		case answer.Archive == nil:
		case answer.Role == counter.RoleLeader:
			return &answer.Archive.Archive
		case worst == nil || answer.Archive.LagSeconds > worst.LagSeconds:
			worst = &answer.Archive.Archive
		}
	}
	return worst
}
