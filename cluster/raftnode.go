package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
	"tally/peer"
	"tally/rafttransport"
	"tally/storage"
)

// raftNode wraps the Raft library's node, and answers questions about leader, term and
// members.
type raftNode struct {
	// Raft is nil until the library has started. Callbacks that may be called earlier wait for
	// opened. If startup fails, opened is closed but Raft stays nil.
	*raft.Raft
	opened chan struct{}
	// stopped is closed when the library has ended. Futures that it has not
	// answered by then fail; see failAtShutdown.
	stopped chan struct{}
	// snapshotMissing is set when Raft wants to send its snapshot, and the store does not list it.
	snapshotMissing atomic.Bool

	id      string
	machine *fsm.Machine
	tasks   *tasks
}

func newRaftNode(config *Config, tasks *tasks) *raftNode {
	return &raftNode{
		opened:  make(chan struct{}),
		stopped: make(chan struct{}),
		id:      config.NodeID,
		machine: config.Machine,
		tasks:   tasks,
	}
}

// open starts Raft.
func (r *raftNode) open(config *Config, port *peer.Port, exchange *exchange) (err error) {
	defer close(r.opened)
	options := raft.DefaultConfig()
	options.LocalID = raft.ServerID(config.NodeID)
	options.Logger = config.Logger.Named("raft")
	options.HeartbeatTimeout = config.HeartbeatTimeout
	options.ElectionTimeout = config.ElectionTimeout
	options.LeaderLeaseTimeout = config.LeaderLeaseTimeout
	options.CommitTimeout = config.CommitTimeout
	options.SnapshotInterval = config.SnapshotInterval
	options.SnapshotThreshold = config.SnapshotThreshold
	options.TrailingLogs = config.TrailingLogs
	options.MaxAppendEntries = cmp.Or(config.AppendEntriesMax, batchSizeMax)
	options.BatchApplyCh = true // the library's queue has room for MaxAppendEntries proposals
	options.NoLegacyTelemetry = true
	options.ShutdownOnRemove = false // keep running, so that the node can report its removal

	var machine raft.BatchingFSM = config.Machine
	if config.Observe != nil {
		machine = config.Observe(config.Machine).(raft.BatchingFSM)
	}
	defer recoverDamage(&err)
	store := config.Storage
	sent := &sentSnapshots{machine: config.Machine, logBytesMax: config.LogBytesMax}
	transport := rafttransport.New(rafttransport.Config{
		Port:        port,
		LocalAddr:   config.peerAddr(port),
		CurrentTerm: func() uint64 { <-r.opened; return r.CurrentTerm() },
		CommitIndex: func() uint64 { <-r.opened; return r.CommitIndex() },
		SnapshotEnd: r.snapshotEnd,
		Voters:      func() []string { <-r.opened; return r.voters() },
		CandidateHasLeader: func() bool {
			<-r.opened
			return r.leaderID() != "" && r.State() == raft.Candidate
		},
		HasEntry: func(index, term uint64) bool {
			var entry raft.Log
			return store.Log.GetLog(index, &entry) == nil && entry.Term == term
		},
		CheckSnapshot: exchange.checkSnapshot,
		SendSnapshot:  sent.begin,
		ReplicatesTo:  r.replicatesTo,
		Logger:        config.Logger.Named("rafttransport"),

		HeartbeatTimeout: config.HeartbeatTimeout,
	})
	r.Raft, err = raft.NewRaft(options, store.Machine(machine), &appliedLog{LogStore: store.Log, check: exchange.data, sent: sent}, store.Stable, usableSnapshots{store.Snapshots, r}, transport)
	if err != nil {
		return fmt.Errorf("cannot start Raft: %w", err)
	}
	// No other node is admitted before opened is closed.
	if err := checkSnapshotCluster(r.machine, exchange.identity.savedClusterID()); err != nil {
		r.Shutdown()
		return err
	}
	return nil
}

// started reports whether open has returned.
func (r *raftNode) started() bool {
	select {
	case <-r.opened:
		return true
	default:
		return false
	}
}

// recoverDamage turns a panic of raft.NewRaft into an error that says what to do. The library
// panics if a required log entry is missing. This happens if the newest snapshot cannot be read,
// and there is a gap between the previous snapshot and the log.
func recoverDamage(err *error) {
	if reason := recover(); reason != nil {
		*err = fmt.Errorf("cannot start Raft: %w: the log does not follow the newest snapshot that can be read (%v); the node must not vote again under this ID: remove it from the cluster, then join it under a new ID with an empty data directory", storage.ErrDamaged, reason)
	}
}

// replicatesTo reports whether this node is the leader of the term and the other node is a member.
func (r *raftNode) replicatesTo(id string, term uint64) bool {
	<-r.opened
	return r.leads() && r.CurrentTerm() == term && r.isMember(id)
}

// leaderID returns the ID of the leader that this node knows, or "".
func (r *raftNode) leaderID() string {
	_, id := r.LeaderWithID()
	return string(id)
}

// leads reports whether this node considers itself the leader.
func (r *raftNode) leads() bool { return r.State() == raft.Leader }

// ready reports whether this node leads and has applied a command of its own term.
// Before that its commit index may be behind what earlier leaders acknowledged
// (Raft thesis, section 6.4), so it must neither confirm reads nor propose.
func (r *raftNode) ready() bool {
	return r.leads() && r.machine.AppliedTermCommand() == r.CurrentTerm()
}

func (r *raftNode) role() counter.Role {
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
func (r *raftNode) configuration() []raft.Server {
	if r.Raft == nil {
		return nil
	}
	future := r.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return future.Configuration().Servers
}

// bootstrapped reports whether this node has a Raft configuration.
func (r *raftNode) bootstrapped() bool { return len(r.configuration()) > 0 }

// servers returns the members in the latest Raft configuration, ordered by ID.
func (r *raftNode) servers() []raft.Server {
	servers := slices.Clone(r.configuration())
	slices.SortFunc(servers, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return servers
}

// server returns a member of the latest Raft configuration.
func (r *raftNode) server(id string) (server raft.Server, isMember bool) {
	for _, server := range r.configuration() {
		if string(server.ID) == id {
			return server, true
		}
	}
	return raft.Server{}, false
}

func (r *raftNode) isMember(id string) bool {
	_, isMember := r.server(id)
	return isMember
}

// voters returns the IDs of the voters in the latest Raft configuration, in order.
func (r *raftNode) voters() []string {
	var voters []string
	for _, server := range r.servers() {
		if server.Suffrage == raft.Voter {
			voters = append(voters, string(server.ID))
		}
	}
	return voters
}

// snapshotEnd returns the index and the term of the last entry in the newest snapshot.
// They are 0 if there is none.
func (r *raftNode) snapshotEnd() (index, term uint64) {
	stats := r.Stats()
	index, _ = strconv.ParseUint(stats["last_snapshot_index"], 10, 64)
	term, _ = strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
	return index, term
}

// errNotLogged means that a change is not in the log and never will be.
var errNotLogged = errors.New("the change was refused before it had an index")

// wait waits for a Raft future and returns its error, or ctx.Err() if ctx is done first.
func (r *raftNode) wait(ctx context.Context, future raft.Future) error {
	failAtShutdown(future, r.stopped)
	answered := make(chan error, 1)
	if !r.tasks.start(func() { answered <- errorOf(future) }) {
		return errClosed
	}
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// errorOf waits for a future. The error wraps errNotLogged if the library refused
// the change before it wrote it to the log.
func errorOf(future raft.Future) error {
	err := future.Error()
	if err == nil || errors.Is(err, raft.ErrRaftShutdown) {
		return err // do not read the index: after a shutdown the library may still write it
	}
	if entry, ok := future.(raft.IndexFuture); ok && entry.Index() == 0 {
		return fmt.Errorf("%w: %w", errNotLogged, err)
	}
	return err
}
