package sim

import (
	"context"
	"sync"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

const (
	// replyDelayMax is longer than an election, and shorter than the timeout of a request.
	replyDelayMax = 1500 * time.Millisecond
	// replyDelayStep is small enough that the leader keeps its lease while the delay grows.
	replyDelayStep = 25 * time.Millisecond
)

func deposedKinds() []kind {
	return []kind{{name: "deposed-leader", affects: ^parts(0), membersMin: 3, inject: deposeUnnoticed}}
}

// deposeUnnoticed lets a majority elect another leader, while its late replies keep the lease of the
// old one. A minority and a non-voter stay with the old leader. None of them may serve an old value,
// and the late replies must not commit newer entries.
func deposeUnnoticed(f *fault) error {
	w := f.world
	if err := f.await("all members vote", w.allVote); err != nil {
		return err
	}
	f.begin(w.nodes(), "the leader and a non-voter learn late of the next election")
	nonVoter, err := joinNonVoter(f)
	if err != nil {
		return err
	}
	leader, err := f.leader()
	if err != nil {
		return err
	}
	majority := without(f.shuffled(), leader)[:len(w.nodes())/2+1]
	stale := append(f.others(majority...), nonVoter)
	var reads sync.WaitGroup
	f.heal(reads.Wait) // after the links are healed
	delayGradually(f, majority, stale)
	f.heal(w.cluster.Heal)
	for _, from := range stale {
		for _, to := range majority {
			w.cluster.Cut(from, to)
		}
	}
	if err := f.proveNewLeader(leader); err != nil {
		return err
	}
	if err := w.probeAny(majority, livenessLimit); err != nil {
		w.violation("a majority did not serve without %s: %v", leader.ID, err)
	}
	f.prove("%s still led after their first change: %t", leader.ID, leader.LeaderID() == leader.ID)
	// The clients of these nodes are waiting for their changes, so they do not read.
	for _, n := range stale {
		reads.Go(func() { w.suite.ReadProbes(context.Background(), endpoint(n.ID)) })
	}
	f.hold()
	return nil
}

// joinNonVoter adds a non-voter without clients. It is not wanted as a member, so settle removes it.
func joinNonVoter(f *fault) (*clustertest.Node, error) {
	w := f.world
	n := w.newMember()
	w.setMember(n.ID, false)
	n.Configure(func(config *server.Config) { config.NonVoter = true })
	w.start(n)
	return n, f.await(n.ID+" is ready", func() bool { return w.unreadyNode(n) == "" })
}

// delayGradually raises the delay of one direction to replyDelayMax.
func delayGradually(f *fault, senders, receivers nodes) {
	w := f.world
	set := func(delay time.Duration) {
		for _, from := range senders {
			for _, to := range receivers {
				w.cluster.Delay(from, to, w.plan.latency(from.ID, to.ID)+delay)
			}
		}
	}
	f.heal(func() { set(0) })
	for delay := replyDelayStep; delay <= replyDelayMax; delay += replyDelayStep {
		set(delay)
		time.Sleep(replyDelayStep)
	}
}
