package sim

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"tally/internal/testkit/clustertest"
)

const (
	// noticeTime is how long nodes need to notice a fault, such as the full disk of another node.
	noticeTime = 3 * time.Second
	// livenessLimit is how long a healthy majority may take to serve again.
	livenessLimit = 2 * time.Minute
)

// livenessKinds returns the faults that last until the healthy majority serves. No other fault may
// overlap with them.
func livenessKinds() []kind {
	operated := func(w *world) bool { return w.plan.Operated }
	mayGrow := func(w *world) bool { return operated(w) && len(w.nodes()) < membersMax }
	during := func(c change) func(*fault) error { return func(f *fault) error { return breakMinority(f, c) } }
	return []kind{
		{name: "lasting", affects: everything, membersMin: 3, inject: during(noChange)},
		{name: "lasting-join", affects: everything, membersMin: 2, possible: mayGrow, inject: during(joining)},
		{name: "lasting-remove", affects: everything, membersMin: 3, possible: operated, inject: during(removal)},
	}
}

// A change records the members that operators want. It returns a function that tells the cluster.
type change func(*fault) (request func())

func noChange(*fault) func() { return func() {} }

func joining(f *fault) func() {
	n := f.world.newMember()
	return func() { f.world.start(n) }
}

func removal(f *fault) func() {
	through, n := f.pick(1)[0], f.pickWriter()
	f.world.setMember(n.ID, false)
	return func() { f.world.requestRemoval(through, n) }
}

// breakMinority injects faults into a minority during a change, and requires the others to serve.
func breakMinority(f *fault, c change) error {
	if err := f.await("all members vote", f.world.allVote); err != nil {
		return err
	}
	first, before := f.pickWriter(), f.shuffled()
	request := c(f)
	after := f.shuffled()
	all := slices.Concat(after, without(before, after...))
	faulty := minority(slices.Concat(nodes{first}, without(all, first)), before, after)
	f.begin(faulty, "their faults last until the others serve")

	var changing sync.WaitGroup
	defer changing.Wait()
	changing.Go(request)
	for _, n := range faulty {
		// A change takes some round trips and writes.
		step := f.world.plan.latency(n.ID, without(all, n)[0].ID) + f.world.plan.SyncTime
		time.Sleep(between(f.random, 0, pick[time.Duration](f.random, 10, 50)*step))
		for range 1 + f.random.IntN(3) {
			breakNode(f, n, all)
		}
	}
	time.Sleep(noticeTime)
	start := time.Now()
	if err := f.world.probeAny(without(all, faulty...), livenessLimit); err != nil {
		f.world.violation("a healthy majority did not serve for %v (%s): %v", livenessLimit, f.proof, err)
	}
	f.prove("the others served after %v", time.Since(start))
	return nil
}

// minority chooses as many of the candidates as leave a majority of each configuration.
func minority(candidates nodes, configurations ...nodes) (chosen nodes) {
	losesMajority := func(voters nodes) bool { return len(without(voters, chosen...)) <= len(voters)/2 }
	for _, n := range candidates {
		if chosen = append(chosen, n); slices.ContainsFunc(configurations, losesMajority) {
			chosen = without(chosen, n)
		}
	}
	return chosen
}

// breakNode injects a random fault into a node, or into some of its links.
func breakNode(f *fault, n *clustertest.Node, peers nodes) {
	net := f.world.cluster.Network()
	var links []link
	inward, all := f.random.IntN(2) == 0, f.random.IntN(2) == 0
	for _, l := range bothWays(nodes{n}, peers) {
		if (l.to == n.ID) == inward && (all || f.random.IntN(2) == 0) {
			links = append(links, l)
		}
	}
	switch pick(f.random, "down", "slow", "full", "full", "cut", "cut", "firewall", "firewall") {
	case "down":
		f.prove("%s is down", n.ID)
		f.heal(func() { f.world.start(n) })
		n.Crash()
	case "slow":
		syncTime := between(f.random, 10*time.Millisecond, faultySyncMax)
		f.prove("%s needs %v for a sync", n.ID, syncTime)
		f.slow(n, syncTime)
	case "full":
		f.prove("%s has a full disk", n.ID)
		f.heal(func() { n.Disk().SetFreeBytes(math.MaxUint64) })
		n.Disk().SetFreeBytes(1 << 20)
	case "cut":
		f.prove("cut: %v", links)
		for _, l := range links {
			f.heal(func() { net.Heal(l.from, l.to) })
			net.Cut(l.from, l.to)
		}
	case "firewall":
		f.prove("cannot connect: %v", links)
		for _, l := range links {
			f.heal(func() { net.Block(l.from, l.to, false) })
			net.Block(l.from, l.to, true)
			net.Reset(l.from, l.to)
		}
	}
}

// allVote reports whether every member knows all members as voters.
func (w *world) allVote() bool {
	for _, n := range w.nodes() {
		for _, member := range n.Status().Members {
			if !member.Voter {
				return false
			}
		}
	}
	return true
}

// probeAny waits until one of the nodes serves a change and a read. One is enough, because a
// faulty leader stays if only a minority cannot reach it.
func (w *world) probeAny(healthy nodes, limit time.Duration) error {
	ctx, served := context.WithTimeout(context.Background(), limit)
	defer served()
	errs := make([]error, len(healthy))
	var probes sync.WaitGroup
	for i, n := range healthy {
		probes.Go(func() {
			if errs[i] = w.suite.ProbeNode(ctx, endpoint(n.ID)); errs[i] == nil {
				served()
			}
		})
	}
	probes.Wait()
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil
	}
	return errors.Join(errs...)
}
