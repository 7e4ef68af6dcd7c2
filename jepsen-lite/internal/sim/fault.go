package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/jepsen-lite/history"
)

type nodes = []*clustertest.Node

// fault is one fault in progress. It belongs to the goroutine that injects it.
type fault struct {
	world  *world
	kind   kind
	random *rand.Rand

	begun   bool
	targets []string
	proof   string
	heals   []func()
}

const (
	// holdMin and holdMax limit how long a fault lasts. The lease of a leader is 300 ms, so shorter
	// faults change little.
	holdMin = 300 * time.Millisecond
	holdMax = 1800 * time.Millisecond
	// proofTimeout is how long to wait for proof of an effect.
	proofTimeout  = 20 * time.Second
	checkInterval = 20 * time.Millisecond
)

// begin records the fault and its targets before it is injected.
func (f *fault) begin(targets nodes, format string, arguments ...any) {
	for _, n := range targets {
		f.targets = append(f.targets, n.ID)
		f.heal(f.world.target(n.ID))
	}
	f.begun = true
	f.world.recorder.Fault(history.Fault{Kind: f.kind.name, Phase: history.Begin, Targets: f.targets, Detail: fmt.Sprintf(format, arguments...)})
}

// heal registers a function that ends the fault.
func (f *fault) heal(undo func()) { f.heals = append(f.heals, undo) }

// prove records evidence that the fault had an effect.
func (f *fault) prove(format string, arguments ...any) {
	if f.proof != "" {
		f.proof += "; "
	}
	f.proof += fmt.Sprintf(format, arguments...)
}

// hold waits for a random time while the fault lasts.
func (f *fault) hold() { time.Sleep(between(f.random, holdMin, holdMax)) }

func between(random *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(random.Int64N(int64(most-least)))
}

// await waits for proof of an effect.
func (f *fault) await(what string, found func() bool) error {
	for start := time.Now(); !found(); time.Sleep(checkInterval) {
		if time.Since(start) > proofTimeout {
			return fmt.Errorf("no effect within %v: %s", proofTimeout, what)
		}
	}
	return nil
}

// shuffled returns all members in random order.
func (f *fault) shuffled() nodes {
	all := f.world.nodes()
	f.random.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	return all
}

// pick returns n random members.
func (f *fault) pick(n int) nodes { return f.shuffled()[:n] }

// pickUnaffected returns n random members, preferring those that no other fault targets. A second
// fault may have no effect, for example on a node that is being removed.
func (f *fault) pickUnaffected(n int) nodes {
	all := f.shuffled()
	slices.SortStableFunc(all, func(a, b *clustertest.Node) int {
		return f.world.targeted(a.ID) - f.world.targeted(b.ID)
	})
	return all[:n]
}

// others returns the members except for these.
func (f *fault) others(these ...*clustertest.Node) nodes { return without(f.world.nodes(), these...) }

func without(all nodes, these ...*clustertest.Node) nodes {
	return slices.DeleteFunc(slices.Clone(all), func(n *clustertest.Node) bool { return slices.Contains(these, n) })
}

// awaitEnd waits until a node ends itself, which must be for the wanted reason.
func (f *fault) awaitEnd(n *clustertest.Node, want error) error {
	if err := f.await("it ends itself", func() bool { return n.Failure() != nil }); err != nil {
		return err
	}
	if failure := n.Failure(); !errors.Is(failure, want) {
		return fmt.Errorf("it ended itself for another reason: %w", failure)
	}
	f.prove("it ended itself: %v", n.Failure())
	return nil
}

// leader waits until there is a leader. It also waits for a third member that is still joining,
// because one of two voters cannot replace the other.
func (f *fault) leader() (*clustertest.Node, error) {
	var leader *clustertest.Node
	err := f.await("a leader", func() bool {
		leader = f.world.leader()
		return leader != nil && countVoters(leader) >= min(3, len(f.world.nodes()))
	})
	return leader, err
}

// countVoters returns the number of voters that a node knows.
func countVoters(n *clustertest.Node) (count int) {
	for _, member := range n.Status().Members {
		if member.Voter {
			count++
		}
	}
	return count
}

// proveNewLeader waits until the others follow a new leader.
func (f *fault) proveNewLeader(old *clustertest.Node) error {
	start := time.Now()
	return f.await("another leader than "+old.ID, func() bool {
		for _, n := range f.others(old) {
			if n.LeaderID() == n.ID {
				f.prove("%s leads instead of %s after %v", n.ID, old.ID, time.Since(start))
				return true
			}
		}
		return false
	})
}
