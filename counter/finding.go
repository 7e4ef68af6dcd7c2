package counter

import "time"

// Finding is a problem of a cluster, and what to do about it.
type Finding struct {
	Code     string   `json:"code"` // for programs; docs/operating/troubleshooting.md lists the codes
	Severity Severity `json:"severity"`
	Text     string   `json:"text"` // what is wrong
	Next     string   `json:"next"` // the next step
}

// Severity says how urgent a Finding is.
type Severity string

// A notice comes before anything fails. After a warning a part has failed, but the cluster still
// works. After a critical finding it refuses changes, or its data is in danger.
const (
	SeverityNotice   Severity = "notice"
	SeverityWarning  Severity = "warning"
	SeverityCritical Severity = "critical"
)

// Symptoms are the signs of trouble that a node sees in itself. A healthy node has none.
type Symptoms struct {
	// NotReady says why the node has not been ready for longer than an election takes.
	NotReady string `json:"notReady,omitempty"`
	// PeersMismatch says how its --peers differs from the members, or from their settings.
	PeersMismatch string `json:"peersMismatch,omitempty"`
	// UnknownAddresses lists the addresses in its --join or --initial-cluster that belong to no member.
	UnknownAddresses string `json:"unknownAddresses,omitempty"`
	// OtherCluster describes a cluster that it has just heard, and that may serve the same clients.
	OtherCluster string `json:"otherCluster,omitempty"`
	// DiskRefusal says why it refuses changes as the leader, for lack of disk space.
	DiskRefusal string `json:"diskRefusal,omitempty"`
	// Corrupt means that corruption is not repaired yet, or that a needed file was deleted.
	Corrupt bool `json:"corrupt,omitempty"`
	// CorruptionTime is when it last found corruption, if that was within the last hour.
	CorruptionTime time.Time `json:"corruptionTime,omitzero"`
	// KeyAgeSeconds is the age of the last idempotency key that was no UUIDv7 and was evicted early,
	// if that was within the last ten minutes.
	KeyAgeSeconds float64 `json:"keyAgeSeconds,omitempty"`
	// OverloadRate is the number of requests per second that admission control has refused
	// throughout the last half minute.
	OverloadRate float64 `json:"overloadRate,omitempty"`
	// WatchersSkipped means that watchers have got resets in place of events within the last half
	// minute, because it could not keep up.
	WatchersSkipped bool `json:"watchersSkipped,omitempty"`
	// WatchersLate means that watches or live queries have waited seconds for their turns within the
	// last half minute.
	WatchersLate bool `json:"watchersLate,omitempty"`
	// MemoryFull means that it has just refused connections for lack of memory.
	MemoryFull bool `json:"memoryFull,omitempty"`
	// Certificate names the most urgent certificate, if its renewal is due: "peer", "CA" or
	// "HTTP". CertificateSeconds is the time that it has left, and is negative after its expiry.
	Certificate        string  `json:"certificate,omitempty"`
	CertificateSeconds float64 `json:"certificateSeconds,omitempty"`
	// Restarts is how often it has restarted within the last 30 minutes, if more than twice. It
	// counts up to 10.
	Restarts int `json:"restarts,omitempty"`
	// StepDowns is how often it has lost the leadership without a transfer, within the last 30 minutes.
	StepDowns int `json:"stepDowns,omitempty"`
	// Lagging means that the log has often arrived more than a second late within the last half minute.
	Lagging bool `json:"lagging,omitempty"`
	// SlowSyncs means that its syncs keep taking long enough for users to notice.
	SlowSyncs bool `json:"slowSyncs,omitempty"`
	// RepeatedStalls means that its disk has recently stalled more than once, while the others worked.
	RepeatedStalls bool `json:"repeatedStalls,omitempty"`
	// DiskStallSeconds is how long it has been waiting for its disk, if that is seconds.
	DiskStallSeconds float64 `json:"diskStallSeconds,omitempty"`
	// NearlyFullPrefixes is how many prefixes use at least 80% of their memory quota. FullestPrefix
	// is the fullest of them, and FullestPrefixShare is its usage divided by its quota.
	NearlyFullPrefixes int     `json:"nearlyFullPrefixes,omitempty"`
	FullestPrefix      string  `json:"fullestPrefix,omitempty"`
	FullestPrefixShare float64 `json:"fullestPrefixShare,omitempty"`
	// LogTimeAheadSeconds is how far log time is ahead of the voters' clocks, if that is more than a
	// minute. Only the leader reports it.
	LogTimeAheadSeconds float64 `json:"logTimeAheadSeconds,omitempty"`
	// BrokenLink names a voter with which this voter has no link, although another node has one.
	BrokenLink string `json:"brokenLink,omitempty"`
}
