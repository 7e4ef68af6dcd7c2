package lifecycle

import (
	"time"

	"tally/cluster/internal/message"
	"tally/counter"
)

// Phase is the part of its life that a node is in.
type Phase uint8

const (
	Forming  Phase = iota + 1 // it has no data, and may help to bootstrap a cluster
	Joining                   // it asks a cluster for a place
	Member                    // it serves clients whenever its cluster has a leader
	Checking                  // it is alone, and asks for other clusters before it serves
	Stopped                   // it never serves again
)

// Record is the part of a state that survives a restart. It is stored as JSON.
type Record struct {
	// Joining is set from before an initial member asks to become a voter of a restored cluster until it is
	// one. After a crash, nothing else distinguishes it from a non-voter that must stay one.
	Joining bool `json:"joining,omitempty"`
	// Replaces has the short IDs of the clusters that the operator has declared replaced by this one.
	Replaces []string `json:"replaces,omitempty"`
	// Exact means that the operator has chosen each of these IDs. Release 0.25.0 has added inherited ones.
	Exact bool `json:"exact,omitempty"`
	// Served means that a restored node has passed its first check.
	Served bool `json:"served,omitempty"`
	// Stopped is set once. No decision clears it.
	Stopped *message.Stop `json:"stopped,omitempty"`
	// Accepted has the addresses of other nodes in the settings with which the node has last started.
	Accepted []string `json:"accepted,omitempty"`
	// Foreign has the addresses in --peers at which another cluster was the last to answer.
	Foreign []string `json:"foreign,omitempty"`
}

// State is the result of a decision. Nobody changes it, or the slices in it. A process begins with a state
// that has only its Record.
type State struct {
	Phase Phase
	// Reason is the code for why the node is not ready, or "". Detail says what has happened, and after the
	// first semicolon what to do.
	Reason counter.Reason
	Detail string
	// Advice is Detail with complete command lines. They contain paths, so only the log and admins may see it.
	Advice string
	Record Record

	// SetAside is Local.SetAside, for the status, which must never wait for the disk.
	SetAside bool
	// Lost explains that a majority of the voters in --peers has lost its data, or is "".
	Lost string
	// Conflict describes another cluster that may serve the same clients, or is "".
	Conflict string
	// UnknownAddresses lists the addresses in --join or --initial-cluster that belong to no member, or is "".
	UnknownAddresses string
	// Settled means that the node has the place that --peers asks for.
	Settled bool

	// For claims:
	index  uint64
	isNew  bool // it was restored, and has never served
	isIdle bool // it is stopped, or its cluster has no leader

	superseded []string // the short IDs of earlier siblings that were idle when last heard; their calls carry no claim
	conflictAt time.Time
	aliases    []message.InitialMember // the nodes of this cluster that have answered at other addresses than their own
	refusal    string                  // the last refusal by a node that has dialed this one
	refusalAt  time.Time
	attempt    string // why the last action has not succeeded
	attempts   int    // of joining, to take the addresses in turn
	joined     bool   // with --join: it asks for no place
	looked     bool   // it has asked the addresses in --peers for their cluster
}

// Refuses reports whether the node serves no clients and changes no members, even if it has a leader.
func (s *State) Refuses() bool { return s.Phase >= Checking }

// Refusal returns Detail if the node refuses clients, and is not merely making a check of a few seconds.
func (s *State) Refusal() string {
	if !s.Refuses() || s.Reason == counter.ReasonChecking {
		return ""
	}
	return s.Detail
}

// Kind is a kind of action.
type Kind uint8

const (
	None Kind = iota
	// Found checks that the archive allows a new cluster. If the action has Members, it then bootstraps it.
	Found
	// AskToJoin asks the leader for a place, through the node at Via, or directly if Via is "".
	AskToJoin
	// Exit ends the process with Err, because a restart would not help.
	Exit
)

// Action is what a node does after it has published its state.
type Action struct {
	Kind Kind

	// Of Found:
	Members      []message.InitialMember
	Incarnations map[string]string
	Level        uint8

	// Of AskToJoin:
	Via   string
	Voter bool

	Err error
}
