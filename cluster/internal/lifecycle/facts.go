package lifecycle

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/fsm"
	"tally/internal/replication/deadline"
	"tally/internal/replication/peer"
)

// Intent is what the settings ask for. At most one of InitialCluster, Join and Peers is set.
type Intent struct {
	ID, PeerAddr   string
	InitialCluster []message.InitialMember
	Join           []string
	NonVoter       bool // with Join
	Peers          *message.PeerList
	Deadlines      deadline.Set
	// DataDir and RestoreFlags complete the command lines in advice. They are quoted for a shell.
	DataDir, RestoreFlags string
}

// Local is what a node knows about itself and its own cluster.
type Local struct {
	ClusterID, Incarnation string
	HighestLevel           uint8
	LastTerm, LastIndex    uint64
	Servers                []raft.Server // the latest Raft configuration; empty until the node has data
	Known                  []string      // the IDs of all present and former members
	Reachable              []string      // the addresses of the members that this process has recently heard
	Leader                 string
	Removed                bool
	SetAside               bool       // the node is empty, because "tally set-aside" has moved its data
	SetAsideClusters       []Resident // with SetAside: the clusters of that data
}

// Probe lists the addresses that a node asks in one round. Any node answers with its hello, but a node of
// another cluster refuses to give its status.
type Probe struct{ Hello, Status []string }

// Answer is what a node has learned from another one.
type Answer struct {
	Address string // the one that was dialed, or else the one that the caller advertises
	Hello   peer.Hello
	Info    message.NodeInfo
	Err     error
	Contact Contact
}

// Contact says how a node has heard of another one.
type Contact uint8

const (
	Answers Contact = iota // the other node has answered a probe
	Asks                   // it has asked for this node's hello
	Calls                  // it has called this node, as it calls its own members
)

// Outcome is the result of an action.
type Outcome struct {
	Kind Kind
	Via  string
	Err  error // nil if the action has succeeded
	// HTTP means that a port for clients answers at Via.
	HTTP bool
}

// Facts is everything that a decision depends on, besides the previous state.
type Facts struct {
	Intent
	Local
	// Started is the time since which the node has listened for calls without an interruption.
	Started, Now time.Time

	// Asked is the probe of the current round, and Complete means that all of its answers are here.
	Asked    Probe
	Complete bool
	Hellos   []Answer
	Statuses []Answer
	// Calls has the nodes that have called this one during the round: nodes of other clusters, members
	// with their status, and nodes that have then refused this one.
	Calls []Answer
	// Outcome is set once, after an action.
	Outcome *Outcome
}

// listed returns the addresses of the other nodes in the settings.
func (i *Intent) listed() []string {
	addresses := slices.Clone(i.Join)
	for _, member := range i.InitialCluster {
		if member.ID != i.ID {
			addresses = append(addresses, member.PeerAddr)
		}
	}
	if i.Peers != nil {
		addresses = append(addresses, i.Peers.Addresses...)
	}
	return without(addresses, i.PeerAddr)
}

func (l *Local) hasData() bool    { return len(l.Servers) > 0 }
func (l *Local) isRestored() bool { return l.LastIndex >= fsm.LogStartInterval }

// isForeign reports whether a hello comes from another cluster.
func (l *Local) isForeign(hello peer.Hello) bool {
	return l.ClusterID != "" && hello.ClusterID != "" && hello.ClusterID != l.ClusterID
}

func (l *Local) voters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(l.Servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// self returns this node's entry in its Raft configuration.
func (f *Facts) self() (server raft.Server, isMember bool) {
	return find(f.Servers, func(s raft.Server) bool { return string(s.ID) == f.ID })
}

func (f *Facts) isOnlyMember() bool {
	return len(f.Servers) == 1 && string(f.Servers[0].ID) == f.ID
}

// otherMembers returns the addresses of the other members. An ID in place of an address is a placeholder.
func (f *Facts) otherMembers() (addresses []string) {
	for _, s := range f.Servers {
		if string(s.ID) != f.ID && string(s.ID) != string(s.Address) {
			addresses = append(addresses, string(s.Address))
		}
	}
	return addresses
}

func find[T any](list []T, matches func(T) bool) (element T, found bool) {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		return list[i], true
	}
	return element, false
}

// union returns a sorted set. Like without, it leaves its arguments unchanged, because states share them.
func union(set []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(set, more))))
}

func without(set []string, others ...string) []string {
	return union(slices.DeleteFunc(slices.Clone(set), func(s string) bool { return slices.Contains(others, s) }))
}
