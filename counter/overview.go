package counter

import "time"

// Overview is what an operator asks first: the reply of GET /v1/cluster/overview.
type Overview struct {
	// Nodes lacks the members that did not answer, and those of releases without reports.
	Nodes     map[string]NodeReport `json:"nodes"`
	Elections []Election            `json:"elections"` // newest first
	Activity  Activity              `json:"activity"`
	// Findings is empty if the cluster is healthy.
	Findings []Finding `json:"findings,omitzero"`
	// Callers has the busiest callers of the last minute, the one with most calls first.
	Callers []ActiveCaller `json:"callers,omitzero"`
}

// ActiveCaller is what a caller has asked of the nodes. It has a name or an address. Visitors, and
// callers without a valid token, have no role.
type ActiveCaller struct {
	Name    string `json:"name,omitempty"`
	Role    string `json:"role,omitempty"`
	Address string `json:"address,omitempty"`
	// Calls counts requests, subscriptions and Redis commands. A batch, a bulk request or a query
	// counts once for each of its operations or parts.
	Calls    uint64          `json:"calls"`
	Seconds  float64         `json:"seconds"` // how long they took together, without watches
	Refusals map[Code]uint64 `json:"refusals,omitempty"`
}

// NodeReport describes the resources and the traffic of a node. Its counts begin when the node starts.
type NodeReport struct {
	Version          string `json:"version"`
	Groups           uint64 `json:"groups"`
	StateBytes       uint64 `json:"stateBytes"`
	StateBytesMax    uint64 `json:"stateBytesMax"` // 0: no limit
	DiskFreeBytes    uint64 `json:"diskFreeBytes"`
	DiskReserveBytes uint64 `json:"diskReserveBytes"`
	// Viewers counts the open WebSockets, streams and long polls.
	Viewers uint64 `json:"viewers"`

	// Requests counts the HTTP requests for counters, without watches. Refused counts those with a
	// status of 400 to 499, and Failed those with a higher one.
	Requests uint64 `json:"requests"`
	Refused  uint64 `json:"refused"`
	Failed   uint64 `json:"failed"`
	// RequestTimes has the durations of these requests, and CommitTimes those of the commands that
	// the node has proposed as the leader.
	RequestTimes Histogram `json:"requestTimes"`
	CommitTimes  Histogram `json:"commitTimes"`

	// SyncSeconds is its quickest write to the log in the last second that had any, or 0 if unknown.
	SyncSeconds float64 `json:"syncSeconds,omitempty"`
	// VoterRoundTripSeconds is a voter's longest round trip to another voter. The timeouts are the
	// node's settings.
	VoterRoundTripSeconds     float64 `json:"voterRoundTripSeconds,omitzero"`
	HeartbeatTimeoutSeconds   float64 `json:"heartbeatTimeoutSeconds,omitzero"`
	LeaderLeaseTimeoutSeconds float64 `json:"leaderLeaseTimeoutSeconds,omitzero"`

	// Settings has the settings that all nodes must share, by the names of their flags. A node that is
	// still starting, or whose version is too old, reports none.
	Settings map[string]SharedSetting `json:"settings,omitempty"`

	Symptoms Symptoms `json:"symptoms,omitzero"`
}

// SharedSetting describes the value of a setting that a node uses.
type SharedSetting struct {
	// Digest is equal on nodes that use the same value.
	Digest string `json:"digest"`
	// AgeSeconds is the time since the node began to use this value, at its start or at a reload.
	AgeSeconds float64 `json:"ageSeconds"`
}

// Histogram counts durations. Counts[i] of them took at most Seconds[i]. The last of Counts has no
// bound, and so is the total.
type Histogram struct {
	Seconds []float64 `json:"seconds,omitempty"`
	Counts  []uint64  `json:"counts,omitempty"`
}

// Election says when a node was first seen to lead in a term.
type Election struct {
	Term   uint64    `json:"term"`
	Leader string    `json:"leader"`
	Time   time.Time `json:"time"`
}

// Activity has the groups whose counters have changed most often within the last Seconds.
type Activity struct {
	Seconds float64       `json:"seconds"`
	Groups  []ActiveGroup `json:"groups"` // the most active first
}

// ActiveGroup is an entry of Activity.
type ActiveGroup struct {
	Group   string `json:"group"`
	Changes int    `json:"changes"`
}
