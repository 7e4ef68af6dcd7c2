package fsm

import (
	"slices"
	"strings"

	"tally/counter"
)

// Member pins a node ID to one data directory, identified by its incarnation. No other data
// directory may use the ID.
type Member struct {
	ID          string // the node ID
	Incarnation string // random ID of the data directory
	// Removed makes the entry a tombstone: no node can ever join under the ID again.
	Removed bool
}

// Limits on members. They are constants because every node must refuse the same commands.
const (
	// MembersMax limits the number of members over a cluster's lifetime. Removed members count,
	// because their tombstones are never deleted.
	MembersMax = 1000
	// IdentityBytesMax is the longest node ID, incarnation and cluster ID in a command. For
	// node IDs, counter.CheckNodeID is stricter.
	IdentityBytesMax = 128
)

// check returns why the member is invalid, or nil.
func (m *Member) check() *counter.Error {
	switch {
	case m.ID == "" || len(m.ID) > IdentityBytesMax:
		return counter.Errorf(counter.InvalidRequest, "the node ID has %d bytes; give it 1 to %d", len(m.ID), IdentityBytesMax)
	case len(m.Incarnation) > IdentityBytesMax:
		return counter.Errorf(counter.InvalidRequest, "the incarnation of %q has %d bytes; at most %d are allowed", m.ID, len(m.Incarnation), IdentityBytesMax)
	case m.Incarnation == "" && !m.Removed:
		return counter.Errorf(counter.InvalidRequest, "the incarnation of %q is missing; send the one in its data directory", m.ID)
	}
	return nil
}

// members are the pinned members, sorted by ID. A change creates a new list, so that snapshots
// can share the old one.
type members []Member

func (ms members) find(id string) (at int, found bool) {
	return slices.BinarySearchFunc(ms, id, func(m Member, id string) int { return strings.Compare(m.ID, id) })
}

// pin returns a copy of the list with m added or updated. It fails if the ID belongs to another
// incarnation or was removed. If m is a removal without an incarnation, the recorded incarnation is
// kept.
func (ms members) pin(m Member) (members, *counter.Error) {
	at, found := ms.find(m.ID)
	if !found {
		if len(ms) >= MembersMax {
			return ms, counter.Errorf(counter.InvalidRequest, "the cluster has had %d members, which is the limit; move the data to a new cluster with tally backup and tally restore", len(ms))
		}
		return slices.Insert(slices.Clone(ms), at, m), nil
	}
	if ms[at].Removed && !m.Removed {
		return ms, counter.Errorf(counter.InvalidRequest, "%s was removed from the cluster; join the node under a new ID with an empty data directory", m.ID)
	}
	pinned := ms[at].Incarnation
	if m.Incarnation == "" && m.Removed {
		m.Incarnation = pinned
	}
	if m.Incarnation != pinned {
		return ms, counter.Errorf(counter.InvalidRequest,
			"node ID %q belongs to incarnation %q, not %q; remove the member if it is still one, and join under a new ID", m.ID, pinned, m.Incarnation)
	}
	list := slices.Clone(ms)
	list[at] = m
	return list, nil
}
