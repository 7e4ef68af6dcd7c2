package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/jepsen-lite/history"
	"tally/server"
)

// peerKinds returns the faults of a cluster that runs with Config.Peers. No operator helps it. Each
// fault brings its own partition, because other faults cannot prove their effect on a node that
// leaves.
func peerKinds() []kind {
	const all = processes | network | clocks | members | leaders | disks
	return []kind{
		{name: "volumes-lost", affects: all, membersMin: 3, inject: loseVolumes},
		{name: "scale", affects: all, membersMin: 3, inject: scale},
	}
}

// listPeers gives a machine the list of the members that operators want at each of its starts.
func (w *world) listPeers(n *clustertest.Node) {
	n.Configure(func(config *server.Config) {
		config.InitialCluster, config.Peers = nil, w.peers("")
		if mistake, found := w.mistakes.Load(n.ID); found {
			mistake.(func(*server.Config))(config)
		}
	})
}

// mayLeave tells the checker that the cluster may remove the node's member. It must keep all others.
func (w *world) mayLeave(n *clustertest.Node) {
	w.recorder.Removal(history.Removal{Member: n.MemberID(), Node: n.ID, Outcome: history.TypeInfo})
}

// peersMismatch describes a node whose members are not the running nodes, all with a vote.
func (w *world) peersMismatch() string {
	var want []string
	for _, n := range w.nodes() {
		want = append(want, n.MemberID()+" true")
	}
	for _, n := range w.nodes() {
		var got []string
		for _, member := range n.Status().Members {
			got = append(got, fmt.Sprint(member.ID, " ", member.Voter))
		}
		if !slices.Equal(got, want) {
			return fmt.Sprintf("%s has the members and votes %q, not %q", n.ID, got, want)
		}
	}
	return ""
}

// partitionMeanwhile cuts up to two of the nodes off, at a random time within the next seconds.
func partitionMeanwhile(f *fault, all nodes) {
	all = slices.Clone(all)
	f.random.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	side, delay, duration := all[:f.random.IntN(3)], between(f.random, 0, 2*time.Second), between(f.random, holdMin, 5*time.Second)
	var cutting sync.WaitGroup
	cutting.Go(func() {
		time.Sleep(delay)
		f.world.cluster.Isolate(side...)
		time.Sleep(duration)
		f.world.cluster.Heal()
	})
	f.heal(cutting.Wait)
}

// loseVolumes restarts a minority of the nodes with empty disks, all at once.
func loseVolumes(f *fault) error {
	w := f.world
	lost := f.pick(1 + f.random.IntN((len(w.nodes())-1)/2))
	f.begin(lost, "they return with empty disks")
	partitionMeanwhile(f, w.nodes())
	for _, n := range lost {
		old := n.MemberID()
		w.mayLeave(n)
		n.Wipe()
		w.healDisk(n)
		w.start(n)
		if n.MemberID() == old {
			w.violation("%s has kept its ID on an empty disk", old)
		}
		f.prove("%s runs instead of %s", n.MemberID(), old)
	}
	if f.random.IntN(2) == 0 { // interrupt the replacement
		time.Sleep(between(f.random, 0, 600*time.Millisecond))
		n := f.pick(1)[0]
		n.Crash()
		w.start(n)
	}
	return nil
}

// scale grows three nodes to five, or shrinks five to three, as a StatefulSet does.
func scale(f *fault) error {
	w := f.world
	all := without(w.cluster.Nodes(), w.cluster.Node(stranger))
	low, high := all[:3], all[3:]
	grow, stopFirst := len(w.nodes()) == len(low), f.random.IntN(2) == 0
	f.begin(high, "grow: %t; stop them before the others restart: %t", grow, !grow && stopFirst)
	partitionMeanwhile(f, all)
	for _, n := range high {
		if !grow {
			w.mayLeave(n)
		}
		w.setMember(n.ID, grow)
	}
	for _, n := range high {
		if grow {
			w.start(n)
		} else if stopFirst {
			n.Crash()
		}
	}
	for _, n := range slices.Backward(w.nodes()) {
		if slices.Contains(low, n) {
			_ = n.Close() // it stops even if it cannot transfer leadership
			w.start(n)
		}
		if err := f.await(n.ID+" is ready", func() bool { return w.unreadyNode(n) == "" }); err != nil {
			w.violation("the rolling update is stuck: %s", w.unreadyNode(n))
			return err
		}
	}
	for _, n := range without(high, w.nodes()...) {
		if n.Crash(); f.random.IntN(2) == 0 {
			n.Wipe()
			w.healDisk(n)
		}
	}
	f.prove("%d nodes run with the new list", len(w.nodes()))
	return nil
}
