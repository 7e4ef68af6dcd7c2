package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"tally/jepsen-lite/history"
)

// Made records an injected fault.
type Made struct {
	Kind string
	With string // the kind of the other fault at the same time, or ""
}

// nemesis injects faults in turns of one or two.
type nemesis struct {
	world  *world
	random *rand.Rand
	kinds  []kind
	round  []kind // kinds left in this round

	mu       sync.Mutex
	made     []Made
	troubles []string // faults that could not be injected, or had no effect
}

func newNemesis(w *world) *nemesis {
	var kinds []kind
	all := allKinds()
	if w.plan.Peers {
		all = slices.Concat(processKinds(), networkKinds(), clockKinds(), slices.Repeat(peerKinds(), operatorRepeats), slices.Repeat(settingKinds(), settingRepeats))
	}
	if w.plan.isThrottled() {
		all = throttledKinds()
	}
	if w.plan.badDisks {
		all = append(all, slices.Repeat(badDiskKinds(), badDiskRepeats)...)
	}
	if w.planted.Only != nil {
		all = append(all, loadKinds()...)
	}
	for _, k := range all {
		switch {
		case w.planted.Only != nil && !slices.Contains(w.planted.Only, k.name):
		case !k.byOperator:
			kinds = append(kinds, k)
		case w.plan.Operated:
			kinds = append(kinds, slices.Repeat([]kind{k}, operatorRepeats)...)
		}
	}
	return &nemesis{world: w, kinds: kinds, random: rand.New(rand.NewPCG(w.plan.Seed, 0x6e656d65736973))}
}

const (
	// pairs is the share of turns with two faults at once.
	pairs = 0.4
	// restMax is the longest pause between two turns. On average, there is a fault every other
	// second.
	restMax = 2 * time.Second
	// operatorRepeats is how often each action of an operator comes in a round. Other faults come
	// once, so half of all turns are such actions.
	operatorRepeats = 8
)

// run injects faults for the duration of the plan. An error means that the cluster did not recover.
func (n *nemesis) run() error {
	for start := time.Now(); time.Since(start) < n.world.plan.Duration; {
		n.world.throttleIfDue(time.Since(start))
		turn := n.next()
		var making sync.WaitGroup
		for i, k := range turn {
			with := ""
			if len(turn) == 2 {
				with = turn[1-i].name
			}
			random := rand.New(rand.NewPCG(n.world.plan.Seed, n.random.Uint64()))
			making.Go(func() { n.make(k, with, random) })
			// Virtual time passes only when the fault has chosen its targets. The next fault then
			// avoids them: a node that is being replaced sends nothing that a cut could stop.
			time.Sleep(time.Nanosecond)
		}
		making.Wait()
		if err := n.world.settle(); err != nil {
			return err
		}
		time.Sleep(between(n.random, 0, restMax))
	}
	return nil
}

// next returns the kinds of a turn. Every kind comes once in a round, in random order, and
// sometimes together with another one.
func (n *nemesis) next() []kind {
	if len(n.round) == 0 {
		n.round = slices.Clone(n.kinds)
		n.random.Shuffle(len(n.round), func(i, k int) { n.round[i], n.round[k] = n.round[k], n.round[i] })
	}
	first := n.round[0]
	n.round = n.round[1:]
	if !n.world.allows(first, 0) {
		return n.next()
	}
	partners := slices.DeleteFunc(slices.Clone(n.kinds), func(k kind) bool { return !n.world.allowsTogether(first, k) })
	if n.random.Float64() < pairs && len(partners) > 0 {
		return []kind{first, partners[n.random.IntN(len(partners))]}
	}
	return []kind{first}
}

// allows reports whether a fault is possible now, even if the cluster loses `fewer` members.
func (w *world) allows(k kind, fewer int) bool {
	return len(w.nodes())-fewer >= k.membersMin && (k.possible == nil || k.possible(w))
}

// allowsTogether reports whether two faults can overlap.
func (w *world) allowsTogether(a, b kind) bool {
	fewer := 0
	if a.byOperator || b.byOperator { // an operator may remove a member that the other fault needs
		fewer = 1
	}
	separate := a.affects&b.affects == 0 || a.byOperator && b.byOperator
	return separate && w.allows(a, fewer) && w.allows(b, fewer)
}

// make injects one fault and heals it.
func (n *nemesis) make(k kind, with string, random *rand.Rand) {
	f := &fault{world: n.world, kind: k, random: random}
	err := k.inject(f)
	for _, undo := range slices.Backward(f.heals) {
		undo()
	}
	if err == nil && f.proof == "" {
		err = errors.New("there is no proof that it had an effect")
	}
	proof, detail := f.proof, ""
	if err != nil {
		proof, detail = "", err.Error()
	}
	if f.begun {
		n.world.recorder.Fault(history.Fault{Kind: k.name, Phase: history.End, Targets: f.targets, Detail: detail, Proof: proof})
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.made = append(n.made, Made{k.name, with})
	if err != nil {
		n.troubles = append(n.troubles, strings.TrimSpace(fmt.Sprintf("%s %v: %v", k.name, f.targets, err)))
	}
}
