package lifecycle_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/cluster/internal/lifecycle"
	"tally/internal/testkit/need"
)

var walks = flag.Int("walks", 0, "the number of random walks that compare the model with real nodes")

const (
	walkEvents = 8
	// walkPause is the number of seconds in which a world settles after each event of a walk.
	walkPause = 12
	// silentCalls is how long real nodes may still call an address that does not answer, while nothing seems to change.
	// A joining node waits for its first address, and Raft tries a removed member for twice its longest backoff.
	silentCalls = 21 * time.Second
)

// isModelOnly reports whether an event needs a moment that only the model can choose.
func isModelOnly(e event) bool { return strings.HasPrefix(e.name, "crash ") }

// hasUnlistedPeer reports whether a member with --peers is missing from its leader's list. A real leader gives it
// no vote, but the model has only voters, so their majorities differ from then on.
func hasUnlistedPeer(w world) bool {
	return slices.ContainsFunc(w.machines[:], func(m machine) bool {
		return m.running && m.layout == "peers" && m.leader >= 0 && !slices.Contains(w.machines[m.leader].listed, m.address)
	})
}

// hasExitedAtOnce reports whether a restored node has ended itself at its first start. Its log is then empty, so a
// real recovery refuses it. The model does not know that, and tries more.
func (m *machine) hasExitedAtOnce() bool {
	return !m.running && m.record.Stopped == nil && len(m.servers) == 1 && string(m.servers[0].Address) == m.id
}

func TestEveryEventHasAnAction(t *testing.T) {
	for _, e := range allEvents() {
		if actionOf(e.name) == nil && !isModelOnly(e) {
			t.Errorf("%q has no action on real nodes", e.name)
		}
	}
}

// TestModelAgreesWithRealNodes applies random events to the model and to a rack, because the search proves the laws
// only for the model. A real node may hear a call or an answer first, so it must match the model in one of the orders.
func TestModelAgreesWithRealNodes(t *testing.T) {
	count := *walks
	if count == 0 {
		count = need.ByTier(3, 24)
	}
	for _, seed := range need.Seeds(t, count) {
		layout := layouts[seed%uint64(len(layouts))]
		t.Run(fmt.Sprint(layout, "/seed=", seed), func(t *testing.T) {
			t.Parallel()
			onRack(t, layout, 0, false, func(r *rack) { r.walk(newWorld(layout, noBug), rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func (r *rack) walk(start world, random *rand.Rand) {
	events, worlds := allEvents(), []world{start}
	var done []string
	for len(done) < walkEvents && !slices.ContainsFunc(worlds, hasUnlistedPeer) {
		e, trial := events[random.IntN(len(events))], worlds[0]
		if isModelOnly(e) || !e.apply(&trial) {
			continue
		}
		// Whether the others notice a stop before the node is back is a race, which only the search explores.
		if words := strings.Fields(e.name); words[0] == "restore" || words[0] == "recover" {
			m := &worlds[0].machines[words[1][1]-'1']
			if words[0] == "recover" && m.hasExitedAtOnce() {
				continue
			}
			if name := "stop " + words[1]; m.running {
				done = append(done, name)
				worlds = r.step(worlds, events[slices.IndexFunc(events, func(e event) bool { return e.name == name })], done)
			}
		}
		done = append(done, e.name)
		worlds = r.step(worlds, e, done)
	}
}

// step applies an event to the rack and to each world, in both orders and with each leader. It returns the worlds that still match.
func (r *rack) step(worlds []world, e event, done []string) (matching []world) {
	r.t.Log(e.name) // the rack's own failures do not name the events
	r.output = nil
	r.do(e.name)
	for _, text := range r.output {
		r.t.Log(text)
	}
	r.settle()
	r.pass(silentCalls)
	var actual, expected []string
	for _, n := range r.machines[:machineCount] {
		state, _ := r.state(n)
		actual = append(actual, state)
	}
	for _, before := range worlds {
		for variant := range len(orders) * machineCount {
			w := before
			if w.order, w.favourite = orders[variant%len(orders)], variant/len(orders); !e.apply(&w) {
				continue
			}
			w.wait(walkPause)
			expected = append(expected, fmt.Sprintf("%q", w.states()))
			if slices.Equal(w.states(), actual) && !slices.ContainsFunc(matching, func(m world) bool { return m.summary() == w.summary() }) {
				matching = append(matching, w)
			}
		}
	}
	if len(matching) == 0 {
		r.t.Fatalf("after %s\nthe nodes have %q\nthe model has  %s", strings.Join(done, ", "), actual, strings.Join(slices.Compact(slices.Sorted(slices.Values(expected))), " or "))
	}
	return matching
}

// states is the model's counterpart of rack.state.
func (w *world) states() (states []string) {
	for i := range w.machines {
		switch m := &w.machines[i]; {
		case !m.running:
			states = append(states, "off")
		case m.state.Phase == lifecycle.Stopped:
			states = append(states, letterOf(m.cluster)+" stopped")
		case w.acknowledges(i):
			states = append(states, letterOf(m.cluster)+" serves")
		default:
			states = append(states, "waits")
		}
	}
	return states
}
