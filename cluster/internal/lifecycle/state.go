package lifecycle

import (
	"time"

	"tally/cluster/internal/message"
	"tally/counter"
)

// Phase is the part of its life that a node is in.
type Phase uint8

const (
	Forming   Phase = iota + 1 // it has no data, and may help to bootstrap a cluster
	Joining                    // it asks a cluster for a place
	Member                     // it serves clients whenever its cluster has a leader
	Waiting                    // it was restored, and its old cluster may still run
	Replaced                   // a restored cluster serves in place of its own
	Misplaced                  // it is alone, and its settings name another cluster
)

// Record is the part of a state that survives a restart. It is stored as JSON.
type Record struct {
	// Joining is set from before an initial member asks to become a voter of a restored cluster until it is
	// one. After a crash, nothing else distinguishes it from a non-voter that must stay one.
	Joining bool `json:"joining,omitempty"`
	// Heard has the old nodes for which a restored node waits. WaitEnded means that it never waits again.
	Heard     []OldNode `json:"heard,omitempty"`
	WaitEnded bool      `json:"waitEnded,omitempty"`
	// Foreign has the addresses in the settings at which another cluster was the last to answer.
	Foreign []string `json:"foreign,omitempty"`
	// Former has the clusters whose data was set aside in this node's directory before it joined its own.
	Former  []string        `json:"former,omitempty"`
	Lineage message.Lineage `json:"lineage,omitzero"`
}

// OldNode is a node of another cluster.
type OldNode struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Cluster string `json:"cluster"`
}

// State is the result of a decision. Nobody changes it, or the slices in it. A process begins with a state
// that has only its Record.
type State struct {
	Phase Phase
	// Reason is the code for why the node is not ready, or "". Detail says what has happened, and after the
	// first semicolon what to do.
	Reason counter.Reason
	Detail string
	Record Record

	// SetAside is Local.SetAside, for the status, which must never wait for the disk.
	SetAside bool
	// Lost explains that a majority of the voters in --peers has lost its data, or is "".
	Lost string
	// News is what the node tells the other members about a cluster that has replaced theirs, or nil.
	News *message.Successor
	// Settled means that the node has the place that its settings ask for, and no longer needs to check them.
	Settled bool

	clusterID string
	index     uint64
	isAlone   bool // it is the only member
	claims    bool // it tells the clusters in its lineage that it has replaced them

	successor   message.Successor // the node whose claim was heard last
	successorAt time.Time         // when any news of a successor last arrived
	newsAt      time.Time         // when successor was last confirmed
	oldNodeAt   time.Time         // when a node of the old cluster was last heard
	refusal     string            // the last refusal by a node that has dialed this one
	refusalAt   time.Time
	attempt     string // why the last action has not succeeded
	attempts    int    // of joining, to take the addresses in turn
	joined      bool   // with --join: it asks for no place
	looked      bool   // it has asked the addresses in its settings for their cluster
}

// Refuses reports whether the node serves no clients and changes no members, even if it has a leader.
func (s *State) Refuses() bool { return s.Phase >= Waiting }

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
