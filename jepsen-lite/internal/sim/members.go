package sim

import (
	"errors"

	"tally/internal/testkit/clustertest"
	"tally/jepsen-lite/history"
	"tally/server"
)

func memberKinds() []kind {
	return []kind{
		{name: "member-replace", affects: members | processes | leaders, membersMin: 3, inject: func(f *fault) error {
			n := f.pickUnaffected(1)[0]
			f.begin(nodes{n}, "it is removed while it runs, and replaced")
			f.heal(f.world.expectEnd(n.ID))
			return replaceNode(f, n)
		}},
		{name: "member-lost-disk", affects: members | processes | leaders, membersMin: 3, inject: lostDisk},
		{name: "old-data", affects: members | processes | leaders, membersMin: 3, inject: restoreOldData},
		{name: "hand-over", affects: leaders, membersMin: 2, inject: handOver},
		// The node is down until the others have committed more entries, and they need a leader for
		// this. So this fault must not overlap with one that isolates the leader until another is
		// elected: each would wait for the other.
		{name: "snapshot-install", affects: processes | network | leaders, membersMin: 3, possible: hasShortLogs, inject: func(f *fault) error {
			return installSnapshot(f, f.world.start)
		}},
	}
}

// replaceNode removes a member and adds a new one.
func replaceNode(f *fault, old *clustertest.Node) error {
	other := func(these ...*clustertest.Node) *clustertest.Node {
		rest := f.others(these...)
		return rest[f.random.IntN(len(rest))]
	}
	err := f.await("the removal of "+old.ID+" is acknowledged", func() bool {
		return f.world.requestRemoval(other(old), old) == history.TypeOK
	})
	if err != nil {
		return err
	}
	old.Crash()
	f.world.setMember(old.ID, false)
	n := f.world.newMember()
	f.heal(func() { f.world.start(n) })
	f.world.start(n)
	err = f.await(n.ID+" votes", func() bool {
		member, present := other(n).Member(n.ID)
		return present && member.Voter
	})
	f.prove("%s is a voter instead of %s", n.ID, old.ID)
	return err
}

// lostDisk starts a node with its old ID and an empty disk.
func lostDisk(f *fault) error {
	n := f.pickUnaffected(1)[0]
	f.begin(nodes{n}, "it returns with its old ID and an empty disk")
	f.heal(f.world.expectEnd(n.ID))
	n.Wipe()
	f.world.healDisk(n)
	join := f.world.peers(n.ID)
	n.Configure(func(config *server.Config) { config.InitialCluster, config.Join = nil, join })
	return startRefused(f, n)
}

// restoreOldData starts a node with an earlier copy of its data.
func restoreOldData(f *fault) error {
	n := f.pickUnaffected(1)[0]
	f.begin(nodes{n}, "it returns with an earlier copy of its data")
	f.heal(f.world.expectEnd(n.ID))
	earlier := n.Disk().Copy()
	n.Kill()
	f.world.start(n)
	// Wait until the node has caught up, so that its peers have learned of this restart.
	if err := f.await("it takes part again", func() bool { ok, _ := n.Ready("caught_up"); return ok }); err != nil {
		return err
	}
	n.PutBack(earlier)
	return startRefused(f, n)
}

// startRefused starts a node that has lost votes or changes. The others must refuse it. Then it is
// replaced.
func startRefused(f *fault, n *clustertest.Node) error {
	if err := n.TryStart(); err != nil && !errors.Is(err, server.ErrNotAdmitted) {
		return err
	}
	if err := f.awaitEnd(n, server.ErrNotAdmitted); err != nil {
		if ok, _ := n.Ready("member"); ok {
			f.world.violation("%s lost data and was accepted with its old ID", n.ID)
		}
		return err
	}
	return replaceNode(f, n)
}

func handOver(f *fault) error {
	leader, err := f.leader()
	if err != nil {
		return err
	}
	f.begin(nodes{leader}, "it is asked to transfer leadership")
	return f.await("another leader", func() bool {
		leader.TransferLeadership("")
		now := f.world.leader()
		if now != nil && now != leader {
			f.prove("%s leads instead of %s", now.ID, leader.ID)
			return true
		}
		return false
	})
}

// installSnapshot stops a node until the others have deleted the log entries that it needs. Then
// it calls start.
func installSnapshot(f *fault, start func(*clustertest.Node)) error {
	n := f.pick(1)[0]
	f.begin(nodes{n}, "it is down until the others have deleted entries that it needs")
	f.heal(func() { f.world.start(n) })
	n.Crash()
	_, last, _ := n.Disk().Extent()
	err := f.await("the others delete entries", func() bool {
		for _, other := range f.others(n) {
			if first, _, _ := other.Disk().Extent(); first <= last {
				return false
			}
		}
		return true
	})
	if err != nil {
		return err
	}
	start(n)
	err = f.await("a snapshot is installed", func() bool {
		_, _, snapshot := n.Disk().Extent()
		return snapshot > last
	})
	f.prove("%s had entries up to %d and received a snapshot", n.ID, last)
	return err
}
