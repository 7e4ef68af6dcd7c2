package status

import (
	"slices"
	"sync/atomic"
)

// brokenRoundsMin is for how many rounds in a row a link must fail. Nodes notice at different times
// that a voter has stopped or started.
const brokenRoundsMin = 5

// BrokenLinks notices that this voter has no link to another one, although a third node has.
type BrokenLinks struct {
	rounds map[string]int // by voter; only Observe uses it
	voter  atomic.Value   // of type string
}

// Observe records a round.
func (b *BrokenLinks) Observe(view View) {
	rounds, broken := map[string]int{}, ""
	for _, id := range view.Voters {
		if view.lacksLinkTo(id) {
			rounds[id] = b.rounds[id] + 1
		}
		if broken == "" && rounds[id] >= brokenRoundsMin {
			broken = id
		}
	}
	b.rounds = rounds
	b.voter.Store(broken)
}

// Voter returns the first voter to which the link is broken, or "".
func (b *BrokenLinks) Voter() string {
	id, _ := b.voter.Load().(string)
	return id
}

func (v View) lacksLinkTo(id string) bool {
	if id == v.Self.ID || slices.Contains(v.Self.Linked, id) || !slices.Contains(v.Voters, v.Self.ID) {
		return false
	}
	for _, answer := range v.Answers {
		if slices.Contains(answer.Linked, id) {
			return true
		}
	}
	return false
}

// othersAreSplit reports whether the other voters are known to lack the links for a majority without
// this node.
func (v View) othersAreSplit() bool {
	for _, id := range v.Voters {
		voter, answered := v.Answers[id]
		votes := 1
		for _, linked := range voter.Linked {
			if linked != v.Self.ID && slices.Contains(v.Voters, linked) {
				votes++
			}
		}
		// A voter that has just started reports no links.
		if answered && (len(voter.Linked) == 0 || votes > len(v.Voters)/2) {
			return false
		}
	}
	return len(v.Answers) > 0
}
