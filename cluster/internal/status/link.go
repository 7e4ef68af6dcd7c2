package status

import (
	"slices"
	"time"
)

const (
	// A round trip is the shortest of the last roundTripSamples status requests. The longer ones have
	// also waited for a handshake, a queue or a CPU.
	roundTripSamples = 10
	// roundTripSamplesMin keeps the first requests, which open the connection, from counting alone.
	roundTripSamplesMin = 3
)

// link is what this node's status requests have shown about the way to another node.
type link struct {
	answered time.Time // when the last answer arrived
	answers  int
	took     [roundTripSamples]time.Duration // a ring
}

// answeredBy records an answer, which proves that this node can connect to the other one.
func (m *Members) answeredBy(id string, took time.Duration) {
	m.update(id, func(node *Member) {
		node.link.answered = time.Now()
		node.link.took[node.link.answers%roundTripSamples] = took
		node.link.answers++
	})
}

// RoundTrip returns the round-trip time to a node. It is unknown while the node does not answer.
func (m *Members) RoundTrip(id string) (roundTrip time.Duration, known bool) {
	l := m.Get(id).link
	if l.answers < roundTripSamplesMin || !m.isFresh(l.answered) {
		return 0, false
	}
	return slices.Min(l.took[:min(l.answers, roundTripSamples)]), true
}

// VoterRoundTrip returns the longest known round trip to another voter, or 0 if this node has no vote.
func (m *Members) VoterRoundTrip() (longest time.Duration) {
	voters := m.raft.Voters()
	if !slices.Contains(voters, m.raft.ID) {
		return 0
	}
	for _, id := range voters {
		roundTrip, _ := m.RoundTrip(id)
		longest = max(longest, roundTrip)
	}
	return longest
}

// linked returns those of the given nodes with which connections work in both directions.
func (m *Members) linked(ids []string) (linked []string) {
	for _, id := range ids {
		node := m.Get(id)
		if m.isFresh(node.link.answered) && m.isFresh(node.Asked) {
			linked = append(linked, id)
		}
	}
	return linked
}

func (m *Members) isFresh(contact time.Time) bool {
	return time.Since(contact) < m.raft.Deadlines.LastSeen()
}
