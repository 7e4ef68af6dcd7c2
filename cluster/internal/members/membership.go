// Package members forms a cluster, and changes its members, its leader and its level.
package members

import (
	"context"
	"encoding/json"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/peer"
)

// Request asks the leader to change the members or the level, or to transfer leadership.
type Request struct {
	Action   string `json:"action"`
	ID       string `json:"id"`
	PeerAddr string `json:"peerAddr,omitempty"`
	Voter    bool   `json:"voter,omitempty"`
	// UptimeMs is how long the process that asks for its place has run.
	UptimeMs int64 `json:"uptimeMs,omitempty"`
	// FromClient is false if the new node itself asks to be added.
	FromClient bool `json:"fromClient,omitempty"`
	// Forwarded requests are not forwarded again.
	Forwarded bool `json:"forwarded,omitempty"`
}

const (
	ActionAdd      = "add"
	ActionRemove   = "remove"
	ActionTransfer = "transfer"
	actionPlace    = "place"

	ActionRaiseLevel       = "raise-level"
	actionRaiseUnheldLevel = "raise-unheld-level"
	ActionHoldLevel        = "hold-level"
)

// Proposer puts internal commands into the log. See writes.Proposer.
type Proposer interface {
	ProposeCommand(ctx context.Context, command *fsm.Command, opensTerm bool) *counter.Error
	Pause() (resume func())
	WaitAnswered(ctx context.Context) error
}

// Config configures a membership.
type Config struct {
	RequestTimeout time.Duration

	Logger     hclog.Logger
	Raft       *raftnode.Node
	Port       *peer.Port
	Exchange   *status.Exchange
	Members    *status.Members
	Leadership *status.Leadership
	Proposer   Proposer
	Guard      *raftnode.TransferGuard
	Restored   func() *raft.SnapshotMeta // the snapshot that was restored last, or nil
	Handovers  *prometheus.CounterVec    // by reason
	Fatal      func(error)
}

// Membership changes the members and the level of the cluster, and transfers leadership. Every node
// accepts requests; the leader serves them.
type Membership struct {
	Config
	Peers   *Peers        // nil without --peers
	serving chan struct{} // semaphore of capacity 1; see exclusively

	// Only handOverIfDue uses probations.
	probations probations

	// Only raiseLevelIfDue uses these.
	pendingLevel fsm.Level // the higher level that all members support
	pendingSince time.Time // when that support was first seen; zero if no raise is pending
}

func New(config Config) *Membership {
	for _, why := range reasons {
		config.Handovers.WithLabelValues(why.label) // Prometheus misses the first increase of a new series
	}
	return &Membership{Config: config, serving: make(chan struct{}, 1)}
}

// Lead does the leader's periodic work with the view of the last round. It may wait for the log.
func (m *Membership) Lead(ctx context.Context, view status.View) {
	if m.Refuse() != nil {
		return
	}
	m.recordAddresses(ctx, view.Answers)
	if m.Peers != nil {
		m.Peers.shrink(ctx)
	}
	m.handOverIfDue(ctx, view)
	m.raiseLevelIfDue(ctx)
}

// Refuse returns a definite error while the node's state allows neither clients nor changes of the members.
func (m *Membership) Refuse() *counter.Error {
	if state := m.Members.Life.Load(); state.Refuses() {
		return counter.Errorf(counter.NoLeader, "%s", state.Detail)
	}
	return nil
}

// Route serves the request if this node leads. Otherwise it sends the request to the leader, once.
func (m *Membership) Route(ctx context.Context, request Request) *counter.Error {
	leader := m.Raft.LeaderID()
	switch {
	case leader == m.Raft.ID:
		return m.Serve(ctx, request)
	case leader == "":
		return counter.Errorf(counter.NoLeader, "no leader is known; try again, and if this lasts, check that a majority of the nodes is running")
	case request.Forwarded:
		return counter.Errorf(counter.NotLeader, "%s is not the leader", m.Raft.ID)
	}
	request.Forwarded = true
	_, refusal := message.CallLeader(ctx, m.Port, leader, message.MethodMembership, message.ToJSON(request))
	return refusal
}

// Handle answers a request of another node, which may be one that wants to join.
func (m *Membership) Handle(call *peer.Call) {
	m.Raft.Tasks.Start(func() {
		ctx, cancel := context.WithDeadline(m.Raft.Tasks.Ctx, call.Deadline)
		defer cancel()
		var request Request
		if err := json.Unmarshal(call.Payload, &request); err != nil {
			message.ReplyEmpty(call, counter.Errorf(counter.InvalidRequest, "the membership request cannot be decoded: %v", err))
			return
		}
		message.ReplyEmpty(call, m.Route(ctx, request))
	})
}

// Serve handles a request on the leader. It does not block other requests while a new voter catches
// up.
func (m *Membership) Serve(ctx context.Context, request Request) *counter.Error {
	err := m.exclusively(ctx, func() *counter.Error { return m.dispatch(ctx, request) })
	if err == nil && (request.Action == ActionAdd || request.Action == actionPlace) && request.Voter {
		return m.promote(ctx, request.ID)
	}
	return err
}

// exclusively runs changes on the leader, one at a time. Each takes several steps, and the
// library accepts no change of the configuration before the previous one is committed.
func (m *Membership) exclusively(ctx context.Context, change func() *counter.Error) *counter.Error {
	select {
	case m.serving <- struct{}{}:
		defer func() { <-m.serving }()
	case <-ctx.Done():
		return counter.Errorf(counter.Overloaded, "another membership change is in progress; try again later")
	}
	if refusal := m.Refuse(); refusal != nil {
		return refusal
	}
	if !m.Raft.Ready() {
		return counter.Errorf(counter.NotLeader, "%s is not ready to lead", m.Raft.ID)
	}
	return change()
}

func (m *Membership) dispatch(ctx context.Context, request Request) *counter.Error {
	switch request.Action {
	case ActionAdd:
		return m.add(ctx, request)
	case ActionRemove:
		return m.remove(ctx, request.ID)
	case ActionTransfer:
		return m.Transfer(ctx, request.ID)
	case ActionRaiseLevel:
		return m.raiseLevel(ctx)
	case actionRaiseUnheldLevel:
		if _, held := m.Raft.Machine.ActiveLevel(); held {
			return nil
		}
		return m.raiseLevel(ctx)
	case ActionHoldLevel:
		return m.holdLevel(ctx)
	case actionPlace:
		if m.Peers == nil {
			return counter.Errorf(counter.InvalidRequest, "the leader %s runs without --peers; start all members with it first", m.Raft.ID)
		}
		return m.Peers.place(ctx, request)
	}
	return counter.Errorf(counter.InvalidRequest, "the membership action %q is unknown", request.Action)
}
