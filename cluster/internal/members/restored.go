package members

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tally/cluster/internal/message"
	"tally/fsm"
	"tally/internal/replication/storage"
)

// This file contains what an empty node does around a restore: it bootstraps no empty cluster if its data
// was set aside, and it joins an initial member that was restored. See oldcluster.go for that member.

const (
	setAsideAdvice = `The data of this node was set aside, so it waits for a restored node. If you have restored one, start it%s. ` +
		`If you have not, stop one node and run "tally restore" for it. ` +
		`To give up the old data and start an empty cluster, remove the folder old from the data directory`
	joinAdvice = `; if this node's settings do not name it, set join to its peer address, and remove initial-cluster`
)

// ReadSetAside looks up whether this node is empty because its data was set aside. The answer is kept
// in Exchange.SetAside, because the status must never wait for the disk.
func (m *Membership) ReadSetAside() {
	m.Exchange.SetAside.Store(!m.Raft.Bootstrapped() && m.IsSetAside())
}

// explain adds advice to what a node waits for, if its data was set aside.
func (m *Membership) explain(waiting string) string {
	if waiting == "" || !m.Exchange.SetAside.Load() {
		return waiting
	}
	if m.Peers != nil {
		return waiting + ". " + fmt.Sprintf(setAsideAdvice, "")
	}
	return waiting + ". " + fmt.Sprintf(setAsideAdvice, joinAdvice)
}

// explainRefusal says what to do if a running cluster refuses this node after a set-aside.
func explainRefusal(address string, refusal error) string {
	return fmt.Sprintf("the data of this node was set aside, but the cluster at %s still runs. If that is the old cluster, stop all of its nodes. "+
		"If it is the current one, stop this node and move its data back from the folder old, or do what the refusal says: %v", address, refusal)
}

// refuseEmptyCluster returns why this node and the empty nodes that have answered must not bootstrap a
// cluster without data, or "".
func (m *Membership) refuseEmptyCluster(ctx context.Context, answers []initialAnswer) string {
	if m.Exchange.SetAside.Load() {
		return "no node in the settings has data"
	}
	if i := slices.IndexFunc(answers, func(a initialAnswer) bool { return a.info.SetAside }); i >= 0 {
		return awaitsRestore(answers[i].hello.NodeID)
	}
	return m.RefuseBootstrap(ctx)
}

func awaitsRestore(id string) string {
	return fmt.Sprintf("the data of %s was set aside; restore one node, or to give up the old data and start an empty cluster, remove the folder old from the data directory of %[1]s", id)
}

// restoredAmong returns the answers from members of a restored cluster. A node with another ID than the
// listed one counts only after a set-aside: it has then replaced the listed node, and otherwise the
// list may have a typo.
func (b *Bootstrapper) restoredAmong(answers []initialAnswer) []initialAnswer {
	return slices.DeleteFunc(slices.Clone(answers), func(a initialAnswer) bool {
		isWanted := a.hello.NodeID == a.member.ID || b.Exchange.SetAside.Load() || b.joining
		// A node that has confirmed a plan and does not join is an initial member of that cluster.
		hasPlan := !b.joining && b.Identity.ClusterID() != ""
		return a.err != nil || a.info.LastIndex < fsm.LogStartInterval || !isWanted || hasPlan
	})
}

// joinRestored makes one attempt to become a voter in the cluster of the restored nodes.
func (b *Bootstrapper) joinRestored(ctx context.Context, restored []initialAnswer) (waiting string, err error) {
	// A node that waits for the old cluster to stop admits no member.
	i := slices.IndexFunc(restored, func(a initialAnswer) bool { return a.info.Serving })
	if i < 0 {
		return fmt.Sprintf("waiting until the restored node %s is ready; if this lasts, read its log", restored[0].hello.NodeID), nil
	}
	if err := b.setJoining(true); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, b.RequestTimeout)
	defer cancel()
	via := restored[i]
	reply, _, err := b.Port.CallAddr(ctx, via.member.PeerAddr, message.MethodMembership, message.ToJSON(b.voterRequest()))
	if err == nil {
		err = message.RefusalIn(reply)
	}
	if err != nil {
		return fmt.Sprintf("the restored node %s has not let this node join yet: %v", via.hello.NodeID, err), nil
	}
	b.Logger.Info("joined the restored cluster", "node", b.Raft.ID)
	return "waiting for the log of " + via.hello.NodeID, b.setJoining(false)
}

func (b *Bootstrapper) voterRequest() Request {
	return Request{Action: ActionAdd, ID: b.Raft.ID, PeerAddr: b.Exchange.PeerAddr, Voter: true}
}

// joiningKey is 1 in the stable store from before a node asks to become a voter of a restored cluster
// until it is one. After a crash, nothing else distinguishes it from a non-voter that must stay one, and
// that was given --initial-cluster to find members that have moved.
var joiningKey = []byte("Joining")

func (b *Bootstrapper) loadJoining() error {
	value, err := b.Stable.GetUint64(joiningKey)
	if errors.Is(err, storage.ErrKeyNotFound) {
		return nil
	}
	b.joining = value == 1
	return err
}

func (b *Bootstrapper) setJoining(joining bool) error {
	if joining == b.joining {
		return nil
	}
	b.joining = joining
	if joining {
		return b.Stable.SetUint64(joiningKey, 1)
	}
	return b.Stable.SetUint64(joiningKey, 0)
}
