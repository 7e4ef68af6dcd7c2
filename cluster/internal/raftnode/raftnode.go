// Package raftnode wraps the Raft library's node, its errors, and the goroutines around it.
package raftnode

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/deadline"
)

// Node wraps the Raft library's node, and answers questions about leader, term and
// members.
type Node struct {
	// Raft is nil until the library has started. Callbacks that may be called earlier wait for
	// Opened. If startup fails, Opened is closed but Raft stays nil.
	*raft.Raft
	Opened chan struct{}
	// Stopped is closed when the library has ended. Futures that it has not
	// answered by then fail; see FailAtShutdown.
	Stopped chan struct{}

	ID      string
	Machine *fsm.Machine
	Tasks   *Tasks
	// Deadlines says how long to wait for other nodes.
	Deadlines deadline.Set

	reloading sync.Mutex // see Reload
}

// New returns a node whose Raft has not started.
func New(id string, machine *fsm.Machine) *Node {
	tasks := new(Tasks)
	tasks.Ctx, tasks.Cancel = context.WithCancel(context.Background())
	return &Node{Opened: make(chan struct{}), Stopped: make(chan struct{}), ID: id, Machine: machine, Tasks: tasks}
}

// Started reports whether Opened is closed.
func (r *Node) Started() bool {
	select {
	case <-r.Opened:
		return true
	default:
		return false
	}
}

// ReplicatesTo reports whether this node is the leader of the term and the other node is a member.
func (r *Node) ReplicatesTo(id string, term uint64) bool {
	<-r.Opened
	return r.Leads() && r.CurrentTerm() == term && r.IsMember(id)
}

// LeaderID returns the ID of the leader that this node knows, or "".
func (r *Node) LeaderID() string {
	_, id := r.LeaderWithID()
	return string(id)
}

// Leads reports whether this node considers itself the leader.
func (r *Node) Leads() bool { return r.State() == raft.Leader }

// Ready reports whether this node leads and has applied a command of its own term.
// Before that its commit index may be behind what earlier leaders acknowledged
// (Raft thesis, section 6.4), so it must neither confirm reads nor propose.
func (r *Node) Ready() bool {
	return r.Leads() && r.Machine.AppliedTermCommand() == r.CurrentTerm()
}

func (r *Node) Role() counter.Role {
	switch r.State() {
	case raft.Leader:
		return counter.RoleLeader
	case raft.Candidate:
		return counter.RoleCandidate
	}
	return counter.RoleFollower
}

// configuration returns the members in the latest Raft configuration. The slice
// belongs to the library and must not be changed.
func (r *Node) configuration() []raft.Server {
	if r.Raft == nil {
		return nil
	}
	future := r.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return future.Configuration().Servers
}

// MemberIDs returns the IDs in the latest Raft configuration, in its order.
func (r *Node) MemberIDs() (ids []string) {
	for _, server := range r.configuration() {
		ids = append(ids, string(server.ID))
	}
	return ids
}

// Bootstrapped reports whether this node has a Raft configuration.
func (r *Node) Bootstrapped() bool { return len(r.configuration()) > 0 }

// IsRestored reports whether this node has data of a cluster that began with a restore or a recovery.
func (r *Node) IsRestored() bool { return r.LastIndex() >= fsm.LogStartInterval }

// Servers returns the members in the latest Raft configuration, ordered by ID.
func (r *Node) Servers() []raft.Server {
	servers := slices.Clone(r.configuration())
	slices.SortFunc(servers, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return servers
}

// Server returns a member of the latest Raft configuration.
func (r *Node) Server(id string) (server raft.Server, isMember bool) {
	for _, server := range r.configuration() {
		if string(server.ID) == id {
			return server, true
		}
	}
	return raft.Server{}, false
}

func (r *Node) IsMember(id string) bool {
	_, isMember := r.Server(id)
	return isMember
}

// Voters returns the IDs of the voters in the latest Raft configuration, in order.
func (r *Node) Voters() []string {
	var voters []string
	for _, server := range r.Servers() {
		if server.Suffrage == raft.Voter {
			voters = append(voters, string(server.ID))
		}
	}
	return voters
}

// LastTerm returns the term of the last entry, which is in the log or in the newest snapshot.
func (r *Node) LastTerm() uint64 {
	logged, _ := strconv.ParseUint(r.Stats()["last_log_term"], 10, 64)
	_, snapshot := r.SnapshotEnd()
	return max(logged, snapshot)
}

// SnapshotEnd returns the index and the term of the last entry in the newest snapshot.
// They are 0 if there is none.
func (r *Node) SnapshotEnd() (index, term uint64) {
	stats := r.Stats()
	index, _ = strconv.ParseUint(stats["last_snapshot_index"], 10, 64)
	term, _ = strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
	return index, term
}
