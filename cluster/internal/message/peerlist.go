package message

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// PeerList says which nodes a cluster should have.
type PeerList struct {
	Addresses []string `json:"addresses"`
	Voters    int      `json:"voters"` // the first addresses are those of the voters
	// Newcomers are further addresses at which the sender has recently admitted a node.
	Newcomers []string `json:"newcomers,omitempty"`
	// Settled means that the sender no longer waits for votes to match this list.
	Settled bool `json:"settled,omitempty"`
	// Restores says whether the sender has --restore-from.
	Restores bool `json:"restores"`
}

// Votes reports whether the node at an address should vote.
func (l *PeerList) Votes(address string) bool {
	i := slices.Index(l.Addresses, address)
	return i >= 0 && i < l.Voters
}

// UnknownVoters returns the voters of the list at whose addresses the cluster has no member. Such a
// list may have a typo, so it takes no vote away.
func (l *PeerList) UnknownVoters(members []raft.Server) []string {
	return slices.DeleteFunc(slices.Clone(l.Addresses), func(address string) bool {
		return !l.Votes(address) || slices.ContainsFunc(members, func(s raft.Server) bool { return string(s.Address) == address })
	})
}

// MisfitAdvice says what to do if a list does not fit.
const MisfitAdvice = "correct --peers, or to join that cluster, first restart one of its members with the new list"

// Fits reports whether the list of a new node describes the same cluster as the list of a member.
// Either one list continues the other, or the new one keeps most of the member's addresses. A single
// common address may be a typo in the list of another cluster.
func (l *PeerList) Fits(member *PeerList) bool {
	shorter, common := min(len(l.Addresses), len(member.Addresses)), 0
	for _, address := range member.Addresses {
		if slices.Contains(l.Addresses, address) {
			common++
		}
	}
	return slices.Equal(l.Addresses[:shorter], member.Addresses[:shorter]) || common > max(1, len(member.Addresses)/2)
}

// Difference names the setting in which the list of the node id differs from this list of the node self, or
// returns "".
func (l *PeerList) Difference(self, id string, other *PeerList) string {
	switch {
	case other == nil:
		return id + " runs without --peers"
	case !slices.Equal(other.Addresses, l.Addresses):
		return fmt.Sprintf("%s has --peers %s, but %s has %s", id, strings.Join(other.Addresses, ","), self, strings.Join(l.Addresses, ","))
	case other.Voters != l.Voters:
		return fmt.Sprintf("%s has --voters %d, but %s has %d", id, other.Voters, self, l.Voters)
	}
	return ""
}
