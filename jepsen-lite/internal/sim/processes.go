package sim

import (
	"fmt"
	"slices"
	"time"

	"tally/internal/testkit/clustertest"
)

func processKinds() []kind {
	var kinds []kind
	for _, end := range []struct {
		name string
		end  func(*clustertest.Node)
	}{{"kill", (*clustertest.Node).Kill}, {"power-cut", (*clustertest.Node).Crash}} {
		some := func(count func(members int) int) func(*fault) error {
			return func(f *fault) error { return endNodes(f, end.end, f.pick(count(len(f.world.nodes())))) }
		}
		kinds = append(kinds,
			kind{name: end.name + "-one", inject: some(func(int) int { return 1 })},
			kind{name: end.name + "-majority", inject: some(func(members int) int { return members/2 + 1 })},
			kind{name: end.name + "-all", inject: some(func(members int) int { return members })},
			kind{name: end.name + "-leader", affects: leaders, membersMin: 3, inject: func(f *fault) error { return endLeader(f, end.end) }},
		)
	}
	kinds = append(kinds,
		kind{name: "restart-often", inject: restartOften},
		kind{name: "rolling-restart", inject: rollingRestart},
	)
	for i := range kinds {
		kinds[i].affects |= processes
	}
	return kinds
}

func endNodes(f *fault, end func(*clustertest.Node), targets nodes) error {
	f.begin(targets, "their processes are killed")
	err := f.await("a process to end", func() bool { return slices.ContainsFunc(targets, (*clustertest.Node).Running) })
	for _, n := range targets {
		f.heal(func() { f.world.start(n) })
		if n.Running() {
			f.prove("%s ran", n.ID)
		}
		end(n)
	}
	f.hold()
	return err
}

func endLeader(f *fault, end func(*clustertest.Node)) error {
	leader, err := f.leader()
	if err != nil {
		return err
	}
	f.begin(nodes{leader}, "the leader's process is killed")
	f.heal(func() { f.world.start(leader) })
	end(leader)
	return f.proveNewLeader(leader)
}

// restartOften ends a process several times in a row, sometimes during its start.
func restartOften(f *fault) error {
	n := f.pick(1)[0]
	f.begin(nodes{n}, "it restarts five times")
	f.heal(func() { f.world.start(n) })
	for range 5 {
		if f.random.IntN(2) == 0 {
			n.Kill()
		} else {
			n.Crash()
		}
		f.world.start(n)
		time.Sleep(between(f.random, 0, 300*time.Millisecond))
	}
	f.prove("it started five times")
	return nil
}

func rollingRestart(f *fault) error {
	nodes := f.shuffled()
	f.begin(nodes, "each is stopped with SIGTERM and started again")
	for _, n := range nodes {
		// A node that cannot transfer leadership reports an error, but stops.
		if err := n.Close(); err != nil && n.Running() {
			return fmt.Errorf("%s does not stop: %w", n.ID, err)
		}
		f.world.start(n)
		time.Sleep(between(f.random, 100*time.Millisecond, 600*time.Millisecond))
	}
	f.prove("%d nodes were stopped", len(nodes))
	return nil
}
