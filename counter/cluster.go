package counter

import "time"

// Cluster is the cluster as one node sees it: the reply of GET /v1/cluster.
type Cluster struct {
	ClusterID string  `json:"clusterId"`
	Node      string  `json:"node"` // the ID of the node that answers
	Leader    *Leader `json:"leader,omitempty"`
	Term      uint64  `json:"term"`
	// Level is the active cluster level: the formats and rules that all members use. LevelHeld
	// means that the level is not raised automatically after an upgrade.
	Level     int      `json:"level"`
	LevelHeld bool     `json:"levelHeld,omitempty"`
	Members   []Member `json:"members"` // sorted by ID
	// NotReady says why the node that answers is not ready for clients. It is "" if the node is ready.
	NotReady string `json:"notReady,omitempty"`
	// Reason is the code for NotReady, if that has one.
	Reason Reason `json:"reason,omitempty"`
	// Restore is set while that node serves no clients because its cluster was replaced. NotReady then says what to do.
	Restore RestoreState `json:"restore,omitempty"`
	// Archive is nil without a continuous backup.
	Archive *Archive `json:"archive,omitempty"`
}

// Reason is a code for a cause that programs must recognize, so that none of them compares sentences.
type Reason string

// Why a node is not ready.
const (
	ReasonNoPlace    Reason = "no_place"    // it is not yet the member that its settings ask for
	ReasonChecking   Reason = "checking"    // it is looking for other clusters, which takes a few seconds
	ReasonOldCluster Reason = "old_cluster" // it was restored, and will not serve, because another cluster was running
	ReasonReplaced   Reason = "replaced"    // an operator has replaced its cluster
	ReasonSettings   Reason = "settings"    // its settings do not describe its cluster
	ReasonRemoved    Reason = "removed"     // it was removed from its cluster
	ReasonTooOld     Reason = "too_old"     // it cannot work with the version of another member
)

// Why a write was refused.
const (
	ReasonBacklog Reason = "backlog" // expired holds or contributions of its group are still being undone
	ReasonQuota   Reason = "quota"   // its prefix is full, and not the whole state
)

// RestoreState says why a node serves no clients after a restore or a recovery.
type RestoreState string

// RestoreReplaced is the state of a node whose cluster was replaced.
const RestoreReplaced RestoreState = "replaced"

// Archive is the state of the continuous backup.
type Archive struct {
	Series   string `json:"series,omitempty"` // the folder in the archive
	Revision uint64 `json:"revision"`         // the newest one that can be restored, or 0
	// LagSeconds is the age of the oldest change that is not in the archive, or 0 if there is none.
	LagSeconds float64 `json:"lagSeconds"`
	Error      string  `json:"error,omitempty"` // why the leader cannot reach or write the archive
	// IntervalSeconds is the time between two uploads, and so the normal lag.
	IntervalSeconds float64 `json:"intervalSeconds,omitempty"`
	// MaintenanceError says why the leader cannot read the archive back, or cannot prune it.
	MaintenanceError string `json:"maintenanceError,omitempty"`
	// Loss describes the last objects or states that were found to be lost. It is set for a day after
	// LossTime, even if the archive has been repaired.
	Loss     string    `json:"loss,omitempty"`
	LossTime time.Time `json:"lossTime,omitzero"`
}

// Member is a node in the Raft configuration, along with the status it just reported. For an
// unreachable member, only ID, URL, PeerAddr and Voter are set.
type Member struct {
	ID           string     `json:"id"`
	URL          string     `json:"url,omitempty"` // where clients reach it
	PeerAddr     string     `json:"peerAddr"`
	Role         Role       `json:"role,omitempty"`
	Voter        bool       `json:"voter"`
	Reachable    bool       `json:"reachable"`
	HighestLevel int        `json:"highestLevel,omitempty"` // highest supported cluster level
	LastIndex    uint64     `json:"lastIndex"`
	CommitIndex  uint64     `json:"commitIndex"`
	AppliedIndex uint64     `json:"appliedIndex"`
	StateHash    *StateHash `json:"stateHash,omitempty"`
	// ReloadFailed means that the member cannot use a changed file, and keeps its old content.
	ReloadFailed bool `json:"reloadFailed,omitzero"`
	// LeaderPriority is the member's --leader-priority.
	LeaderPriority int `json:"leaderPriority,omitzero"`
	// RoundTripSeconds is the round-trip time from the node that answers, or 0 if it is unknown.
	RoundTripSeconds float64 `json:"roundTripSeconds,omitzero"`
}

// Role is a Raft state.
type Role string

// The Raft states.
const (
	RoleLeader    Role = "leader"
	RoleFollower  Role = "follower"
	RoleCandidate Role = "candidate"
)

// StateHash is the hash of the state machine after applying the log up to Index. It must be
// the same on all nodes.
type StateHash struct {
	Index uint64 `json:"index"`
	Hash  string `json:"hash"` // 16 hexadecimal digits
}

// NewMember describes a node that is to become a member. It must be running and reachable at
// PeerAddr.
type NewMember struct {
	ID       string `json:"id"`
	PeerAddr string `json:"peerAddr"`
	Voter    bool   `json:"voter"`
}

// Check is one condition of readiness.
type Check struct {
	Name   string
	OK     bool
	Detail string // what to do, or the measured value
}
