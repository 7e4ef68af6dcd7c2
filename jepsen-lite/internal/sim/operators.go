package sim

import (
	"time"

	"tally/internal/testkit/clustertest"
	"tally/jepsen-lite/history"
	"tally/server"
)

const (
	// membersMax is the size up to which operators grow the cluster.
	membersMax = 5
	// removalAttempts is how often an operator repeats a refused removal.
	removalAttempts = 5
)

// operatorKinds returns the operators' changes of the members, which overlap with other faults.
// They do not wait for success. Afterwards, settle checks that the cluster has the members that
// operators want.
func operatorKinds() []kind {
	kinds := []kind{
		{name: "join", membersMin: 1, possible: func(w *world) bool { return len(w.nodes()) < membersMax }, inject: func(f *fault) error {
			n := joinNode(f)
			f.hold()
			f.prove("%s was started", n.ID)
			return nil
		}},
		{name: "join-remove", membersMin: 1, possible: func(w *world) bool { return len(w.nodes()) < membersMax }, inject: func(f *fault) error {
			n := joinNode(f)
			time.Sleep(between(f.random, 0, 600*time.Millisecond))
			return removeNode(f, n)
		}},
		{name: "remove", membersMin: 2, inject: func(f *fault) error {
			n := f.pickUnaffected(1)[0]
			f.begin(nodes{n}, "it is removed while it runs")
			return removeNode(f, n)
		}},
		{name: "remove-down", membersMin: 3, inject: func(f *fault) error {
			n := f.pickUnaffected(1)[0]
			f.begin(nodes{n}, "it is removed while it is down")
			f.heal(func() { f.world.start(n) })
			n.Crash()
			f.hold()
			return removeNode(f, n)
		}},
		{name: "move", membersMin: 2, inject: moveNode}, // one member must keep its address, so that the others find it
		{name: "bootstrap-again", membersMin: 1, inject: bootstrapAgain},
	}
	for i := range kinds {
		kinds[i].affects, kinds[i].byOperator = members|leaders|disks, true
	}
	return kinds
}

// joinNode starts a machine that should join.
func joinNode(f *fault) *clustertest.Node {
	n := f.world.newMember()
	f.begin(nodes{n}, "it starts and joins")
	f.heal(func() { f.world.start(n) })
	f.world.start(n)
	return n
}

// removeNode asks a random node to remove the member until one acknowledges it. If the removed node
// starts again, it must not become a member.
func removeNode(f *fault, n *clustertest.Node) error {
	f.world.setMember(n.ID, false)
	refused := true
	for range removalAttempts {
		switch f.world.requestRemoval(f.pick(1)[0], n) {
		case history.TypeOK:
			f.prove("the removal of %s was acknowledged", n.ID)
			if f.random.IntN(2) == 0 {
				n.Crash()
				f.world.start(n)
			}
			f.hold()
			return nil
		case history.TypeInfo:
			refused = false
		}
		f.hold()
	}
	if refused {
		f.world.setMember(n.ID, true)
	}
	f.prove("the removal of %s was not acknowledged; all requests were refused: %t", n.ID, refused)
	return nil
}

// moveNode restarts a node with another peer address.
func moveNode(f *fault) error {
	n := f.pickUnaffected(1)[0]
	port := 9200 + f.random.IntN(50)
	f.begin(nodes{n}, "it moves to port %d", port)
	f.heal(func() { f.world.start(n) })
	n.Crash()
	f.world.move(n, port)
	time.Sleep(between(f.random, 0, 500*time.Millisecond))
	f.world.start(n)
	f.prove("it was started with the new address")
	return nil
}

// bootstrapAgain simulates an operator's mistake. It starts two new machines with --initial-cluster
// instead of --join, listing them along with the existing members. They must neither bootstrap
// another cluster nor change this one.
func bootstrapAgain(f *fault) error {
	var initial []server.Member
	for _, old := range f.world.nodes() {
		initial = append(initial, server.Member{ID: old.ID, PeerAddr: f.world.peerAddress(old.ID)})
	}
	var added nodes
	for range 2 {
		n := f.world.newMember()
		f.world.setMember(n.ID, false)
		initial = append(initial, server.Member{ID: n.ID, PeerAddr: f.world.peerAddress(n.ID)})
		added = append(added, n)
	}
	f.begin(added, "they start as initial members of an existing cluster")
	for _, n := range added {
		n.Configure(func(config *server.Config) { config.Join, config.InitialCluster = nil, initial })
		f.world.start(n)
	}
	f.hold()
	if f.random.IntN(2) == 0 {
		old := f.pick(1)[0]
		old.Crash()
		f.world.start(old)
		f.hold()
	}
	f.prove("they were started")
	return nil
}
