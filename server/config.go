package server

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"tally/cluster"
	"tally/counter"
	"tally/fsm"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/backup/archive"
	"tally/internal/events/watch"
	"tally/internal/overload/ratelimit"
	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
	"tally/internal/state/quota"
)

// ProposalsMaxMax is the largest allowed ProposalsMax. The proposal queue is allocated at full size
// on startup.
const ProposalsMaxMax = 1 << 20

// LogBytesMaxMin is the smallest allowed LogBytesMax, which is the size of one batch.
const LogBytesMaxMin = 1 << 20

// memoryBytesMaxMin is less than any node needs. A lower MemoryBytesMax has the wrong unit.
const memoryBytesMaxMin = 8 << 20

// Config configures a node. Default returns the defaults. Fields without a default are
// optional unless their comment says otherwise. docs/tally.yaml explains the fields that
// users can set.
type Config struct {
	// NodeID is unique in the cluster: a DNS name of 1 to 63 letters, digits, '.', '_' or '-'.
	NodeID string
	// DataDir is the directory with all data of the node.
	DataDir string

	// HTTPAddr is the host:port to listen on for clients. Port 0 selects a free one.
	HTTPAddr string
	// AdvertiseHTTPURL is the URL at which clients reach the node. The default has the host of
	// HTTPAddr and the port of the listener.
	AdvertiseHTTPURL string
	// HTTPTLSCert and HTTPTLSKey are the certificate and key files for client connections. Set both
	// or neither. See tlsfiles.Files.
	HTTPTLSCert, HTTPTLSKey string
	// RedisAddr is the host:port to listen on for Redis clients, or "" for none. Redis clients use
	// the same certificate and tokens as HTTP clients.
	RedisAddr string
	// AdvertiseRedisAddr is the address that Sentinels name for this node. The default is RedisAddr.
	// If that means every address of the machine, the host is that of AdvertiseHTTPURL.
	AdvertiseRedisAddr string
	// RedisMasterNames are the master names that the node lists as a Sentinel. It answers to all others, too.
	RedisMasterNames []string
	// TLSTerminated means that clients reach the node through a proxy that does TLS.
	TLSTerminated bool
	// PeerAddr is the host:port to listen on for other nodes.
	PeerAddr string
	// AdvertisePeerAddr is the address at which other nodes reach the node. The default
	// is the address of the listener.
	AdvertisePeerAddr string
	// PeerTLSCA, PeerTLSCert and PeerTLSKey are the files with which nodes authenticate
	// each other: all three or none. See tlsfiles.Files.
	PeerTLSCA, PeerTLSCert, PeerTLSKey string

	// InitialCluster has all initial members, including this node, and is the same on each of them.
	// Without InitialCluster and Join, the node bootstraps a cluster of its own. Once the node is a
	// member, both settings are used only to detect a wrong cluster and to find members whose
	// addresses have changed.
	InitialCluster []Member
	// Join has peer addresses of members through which to join, tried in order.
	Join []string
	// NonVoter makes the node join as a non-voter, and requires Join. Restarting a non-voter with
	// Join but without NonVoter promotes it to a voter.
	NonVoter bool
	// LeaderPriority is 0 or more. A leader transfers leadership to a healthy voter with a higher one.
	LeaderPriority int
	// Peers has the peer addresses of all nodes, including this one, and replaces InitialCluster, Join
	// and NonVoter. The nodes then found the cluster, join it and replace lost members by themselves.
	// NodeID is only a name: a new data directory adds a random suffix to it.
	Peers []string
	// Voters is how many of Peers vote, from the first on. 0 means all.
	Voters int
	// RestoreFrom is the backup file or the archive that a cluster founded by Peers begins with.
	RestoreFrom string

	// BackupTo is the archive of the continuous backup: s3://bucket/prefix or a directory. "" means none.
	BackupTo string
	// BackupInterval is the longest time for which a change waits for its upload.
	BackupInterval time.Duration
	// BackupKeep is how far back the archive can restore a state.
	BackupKeep time.Duration
	// BackupEndpoint is the URL of the S3 service, which a bucket needs. BackupRegion is optional.
	BackupEndpoint, BackupRegion string
	// BackupURLStyle says where a URL has the name of the bucket: "path", "host", or "auto" like "".
	BackupURLStyle string
	// BackupEncryption is the server-side encryption that uploads request: "AES256", "aws:kms",
	// "aws:kms:dsse", or "" for the bucket's default. Append ":KEY" to name a KMS key.
	BackupEncryption string
	// A bucket also needs BucketKeys, or else BackupInstanceRole. That allows asking the cloud's
	// metadata service for credentials.
	BucketKeys         BucketKeys
	BackupInstanceRole bool

	cluster.Settings
	// StorageTimeout is how long a disk operation may take before the node stops itself.
	StorageTimeout time.Duration
	// ShutdownTimeout is how long a clean shutdown may take.
	ShutdownTimeout time.Duration
	// DrainTime is how long a node continues to work after it was told to stop. It reports that it
	// is not ready, so that load balancers send requests to other nodes.
	DrainTime time.Duration
	// RefuseWhileLoading makes a starting node answer /livez and refuse other requests while it loads
	// its data. Otherwise all requests wait until the data is loaded.
	RefuseWhileLoading bool

	// LogStore is the format of the log on disk. "" keeps the format of the data
	// directory, or selects storage.LogStoreWAL for a new one. A log of another format
	// is converted at the start. The nodes of a cluster may use different formats.
	LogStore storage.LogStore

	// ConnectionsMax is the maximum number of HTTP and Redis connections together. When it
	// is reached, a new connection closes an idle one. 0 means the highest
	// possible number: the limit of open files minus a reserve for the node.
	ConnectionsMax int
	// MemoryBytesMax is the memory limit of the process. Near it, the node refuses connections. 0 means
	// no limit.
	MemoryBytesMax uint64
	// PrefixBytesMax limits the memory of the groups whose IDs begin with a prefix. A key is a prefix,
	// or a pattern such as "tenant:*:", which gives each matching prefix its own quota. An exact prefix
	// overrides a pattern, and 0 means no limit. The leader's value applies.
	PrefixBytesMax map[string]uint64

	// UserMutationsMax and UserReadsMax are the maximum numbers of changes and reads that a user
	// may make in a UserCallsWindow. More are refused as rate_limited. The leader's values apply to
	// all nodes, except for stale reads. Valid values are 1 to ratelimit.CallsMaxMax, or 0 for no
	// limit.
	UserMutationsMax, UserReadsMax int
	// UserOperationsMax is the maximum number of operations in one batch of a user. Larger batches
	// are refused as body_too_large. 0 means no limit.
	UserOperationsMax int
	// UserCallsWindow is the sliding window of the call limits. It must be a whole number of
	// seconds, from 1 s to ratelimit.WindowMax.
	UserCallsWindow time.Duration

	// WatchEventsMax and WatchBytesMax limit the recent events that the node keeps for
	// watchers that reconnect. A watcher that needs older events gets the current state.
	WatchEventsMax, WatchBytesMax int
	// MaxWatchers is the maximum number of watched groups, over all connections. More are
	// refused as too_many_watchers.
	MaxWatchers int
	// UserWatchersMax is the maximum number of groups that one rate-limited user can watch. 0 means
	// no limit.
	UserWatchersMax int
	// SocketRequests lets WebSockets carry requests that read or change counters.
	SocketRequests bool
	// WatchInterval is the minimum time between replies to a busy watcher. Changes within
	// this time are sent together.
	WatchInterval time.Duration
	// History is how long the node keeps events on disk for watchers of a prefix. 0 turns this off.
	History time.Duration
	// HistoryChosen means that the operator relies on History. The node then reports a problem if it
	// deletes events early, and gives up less of them for disk space.
	HistoryChosen bool
	// HistoryBytesMax limits the disk space of these events. The oldest are deleted first.
	HistoryBytesMax uint64

	// Identity is how clients authenticate: IdentityNone or IdentityJWT.
	Identity string
	// JWTSecretFile has the secret of HS256 tokens. JWTKeyFiles have the public keys of
	// other tokens, as PEM or JWKS. IdentityJWT needs one of these files, OIDCIssuer,
	// GuestSecretFile or UserSigUsers.
	// Node.Reload reads them again.
	JWTSecretFile string
	JWTKeyFiles   []string
	// JWTIssuer and JWTAudience are required in tokens, see identity.Config.
	JWTIssuer, JWTAudience string
	// The OIDC settings describe the application's identity provider, see identity.ProviderConfig.
	// OIDCIssuer and OIDCAudience belong together, and the others need them.
	OIDCIssuer, OIDCAudience, OIDCKeysURL, OIDCUserPrefix string
	OIDCRoleClaim, OIDCGroupsClaim, OIDCMayClaim          string
	OIDCAudienceClaim                                     string
	OIDCRequire                                           []string
	// UserRulesFile says what callers with the role user may do, see identity.Rules. Node.Reload
	// reads it again.
	UserRulesFile string
	// BanPrefix, followed by a user's name, is the ID of a group. The user's writes are refused while
	// its counter "banned" is above 0. Without a prefix, there are no bans.
	BanPrefix string
	// RevokedTokensFile names users whose older tokens are refused, see identity.Revocations.
	// Node.Reload reads it again.
	RevokedTokensFile string
	// GuestSecretFile has the secret of guests' tokens, which is the same on all nodes. Without it
	// there are no guests. Node.Reload reads it again.
	GuestSecretFile string
	// The limits for the guests and the callers without a token of one address, on this node: requests
	// in 5 seconds, open watches and live queries, and new guests in an hour. 0 means no limit.
	AddressRequestsMax, AddressStreamsMax, AddressGuestsMax int
	// TrustedProxies are the IP addresses and networks whose X-Forwarded-For names the client.
	TrustedProxies []string
	// PublicMaxAge is how long caches may keep the reply to a stale read without a token, in whole
	// seconds. 0 means not at all.
	PublicMaxAge time.Duration
	// MetricsFor says who may read /metrics: MetricsForAnyone, MetricsForAdmins or
	// MetricsForNobody.
	MetricsFor string
	// Insecure allows listening on non-loopback addresses with IdentityNone, without client TLS, or
	// without peer TLS. With IdentityNone, it also allows requests through a proxy, the settings for one,
	// and UserSigKeyFile.
	Insecure bool
	// UserSigKeyFile holds the key that verifies UserSigs, the credentials of the API compatible
	// with Tencent Cloud Chat. SDKAppID is the application ID that a UserSig must contain. Set both
	// or neither. If they are unset, clients of that API authenticate like all others.
	UserSigKeyFile string
	SDKAppID       uint64
	// UserSigAdmins are the users who may call that API.
	UserSigAdmins []string
	// UserSigUsers accepts every valid UserSig as a bearer token with the role user. It needs
	// IdentityJWT, UserSigKeyFile and UserRulesFile.
	UserSigUsers bool
	// A second secret is accepted like the one in JWTSecretFile, GuestSecretFile or UserSigKeyFile,
	// during a rotation. The node never signs with it. Node.Reload reads these files again.
	JWTSecondSecretFile, GuestSecondSecretFile, UserSigSecondKeyFile string
	// AllowedHosts are host names under which clients may call a node with IdentityNone, in
	// addition to localhost, IP addresses, and the host of AdvertiseHTTPURL.
	AllowedHosts []string
	// CORSOrigins are the origins of web pages that may call the node:
	// https://example.org, http://localhost:* for any port, or * for all.
	CORSOrigins []string
	// RefuseGroups has patterns of group IDs to refuse; '*' matches any text.
	RefuseGroups []string
	// RedisAllowFlushDB0 lets Redis clients flush database 0, which holds the groups of the HTTP API.
	RedisAllowFlushDB0 bool

	// Logger receives the log; nil discards it.
	Logger hclog.Logger
	// Metrics is the registry for the metrics of the node and for /metrics; nil creates one.
	Metrics *prometheus.Registry
	// Fatal is called with the reason why the node cannot continue safely. Examples are a
	// disk that fails or hangs, and a log entry that cannot be decoded. Fatal must end
	// the process without waiting for output. It may be called concurrently. Required.
	Fatal func(error)
	// Version is the version of the build, for GET / and the log.
	Version string
	// CPUs is how many CPUs the node has, for the shares of watches and live queries. 0 means
	// GOMAXPROCS.
	CPUs int

	// Observe wraps the state machine for Raft, to record what is applied. Only tests set it.
	Observe func(*fsm.Machine) raft.FSM
	// Between wraps other parts of the node. Only tests set it.
	Between Between
	// Network, OpenStorage and Clock default to TCP, the files in DataDir, and the clock
	// of the machine.
	Network     peer.Network
	OpenStorage func(storage.Config) (*storage.Store, error)
	Clock       func() time.Time
	// Monotonic replaces the time that the node has run, which limits how fast old data is removed.
	Monotonic func() time.Duration
	// HighestLevel overrides the highest cluster level that the node supports; 0 means
	// fsm.HighestLevel. Tests set it to imitate another build.
	HighestLevel fsm.Level
}

// Member is an initial member of the cluster.
type Member = cluster.Member

// Default returns the configuration of a single node on loopback.
func Default() Config {
	return Config{
		NodeID:             "n1",
		DataDir:            "tally-data",
		HTTPAddr:           "127.0.0.1:8101",
		PeerAddr:           "127.0.0.1:9101",
		HeartbeatTimeout:   350 * time.Millisecond,
		ElectionTimeout:    350 * time.Millisecond,
		LeaderLeaseTimeout: 300 * time.Millisecond,
		CommitTimeout:      5 * time.Millisecond,
		RequestTimeout:     5 * time.Second,
		SnapshotInterval:   10 * time.Second,
		SnapshotThreshold:  65536,
		TrailingLogs:       102400,
		LogBytesMax:        256 << 20,
		DiskReserveBytes:   128 << 20,
		StateBytesMax:      1 << 30,
		ProposalsMax:       16384,
		StorageTimeout:     30 * time.Second,
		ShutdownTimeout:    10 * time.Second,
		UserMutationsMax:   ratelimit.DefaultCallsMax,
		UserReadsMax:       ratelimit.DefaultCallsMax,
		UserOperationsMax:  20,
		UserCallsWindow:    ratelimit.DefaultWindow,
		WatchEventsMax:     watch.DefaultEventsMax,
		WatchBytesMax:      watch.DefaultBytesMax,
		MaxWatchers:        watch.DefaultWatchersMax,
		UserWatchersMax:    2048,
		WatchInterval:      httpapi.DefaultWatchInterval,
		History:            historyDefault,
		HistoryBytesMax:    512 << 20,
		BackupInterval:     archive.DefaultInterval,
		BackupKeep:         archive.DefaultKeep,
		BackupURLStyle:     "auto",
		Identity:           IdentityNone,
		MetricsFor:         MetricsForAnyone,
		UserSigAdmins:      []string{identity.DefaultUserSigAdmin},
		RefuseGroups:       []string{"*@TOPIC#*"},
		RedisMasterNames:   []string{"mymaster"},

		AddressRequestsMax: 1000,
		AddressStreamsMax:  2048,
		AddressGuestsMax:   600,
		PublicMaxAge:       time.Second,
		RefuseWhileLoading: true,
	}
}

// ParseInitialCluster parses "n1=host:port,n2=host:port".
func ParseInitialCluster(text string) ([]Member, error) {
	var members []Member
	for part := range strings.SplitSeq(text, ",") {
		id, addr, ok := strings.Cut(strings.TrimSpace(part), "=")
		if !ok {
			return nil, fmt.Errorf("%q is not id=host:port", part)
		}
		members = append(members, Member{ID: id, PeerAddr: addr})
	}
	return members, nil
}

// Validate returns all problems of the configuration and what to do about them, one on each line.
func (c *Config) Validate() error {
	var problems []error
	for _, check := range []func() error{c.validateNames, c.validateRedis, c.validatePeers, c.validateMembers, c.validateTimeouts, c.validateLimits, c.validateHistory, c.validateArchive, c.validatePeerTLS, c.validateHTTPTLS, c.validateSecondSecrets, c.validateCallers, c.validateUserSig, c.validateVisitors, c.validateBans, c.validatePublished} {
		// Two checks can read the same file.
		if err := check(); err != nil && !slices.ContainsFunc(problems, func(known error) bool { return strings.Contains(known.Error(), err.Error()) }) {
			problems = append(problems, err)
		}
	}
	return errors.Join(problems...)
}

func (c *Config) validateNames() error {
	var problems []error
	if c.Fatal == nil {
		problems = append(problems, errors.New("Fatal is required: a node whose disk fails must be able to end its process"))
	}
	if err := counter.CheckNodeID(c.NodeID); err != nil {
		problems = append(problems, err)
	}
	if c.DataDir == "" {
		problems = append(problems, errors.New("data-dir is empty; set it"))
	}
	if err := c.LogStore.Check(); err != nil {
		problems = append(problems, err)
	}
	switch advertised := c.AdvertisePeerAddr; {
	case !isHostPort(c.HTTPAddr):
		problems = append(problems, fmt.Errorf("HTTP address %q: want host:port", c.HTTPAddr))
	case !isHostPort(c.PeerAddr):
		problems = append(problems, fmt.Errorf("peer address %q: want host:port", c.PeerAddr))
	case c.RedisAddr != "" && !isHostPort(c.RedisAddr):
		problems = append(problems, fmt.Errorf("Redis address %q: want host:port", c.RedisAddr))
	case advertised != "" && (!isHostPort(advertised) || isUnspecified(advertised) || strings.HasSuffix(advertised, ":0")):
		problems = append(problems, fmt.Errorf("advertised peer address %q: want host:port that other nodes can reach", advertised))
	}
	for _, pattern := range c.RefuseGroups {
		if strings.HasPrefix(pattern, " ") {
			problems = append(problems, fmt.Errorf("refuse-groups %q: remove the space after the comma", pattern))
		}
	}
	if c.AdvertiseHTTPURL != "" {
		if u, err := url.Parse(c.AdvertiseHTTPURL); err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
			problems = append(problems, fmt.Errorf("advertised HTTP URL %q: want http://host:port or https://host:port", c.AdvertiseHTTPURL))
		}
	}
	if c.AdvertisePeerAddr == "" && isHostPort(c.PeerAddr) && isUnspecified(c.PeerAddr) {
		problems = append(problems, fmt.Errorf("peer address %s means every address of this machine; set advertise-peer-addr to one that other nodes can reach", c.PeerAddr))
	}
	if c.AdvertiseHTTPURL == "" && isHostPort(c.HTTPAddr) && isUnspecified(c.HTTPAddr) {
		problems = append(problems, fmt.Errorf("HTTP address %s means every address of this machine; set advertise-http-url to one that clients can reach", c.HTTPAddr))
	}
	return errors.Join(problems...)
}

func (c *Config) validateMembers() error {
	var problems []error
	if len(c.InitialCluster) > 0 && len(c.Join) > 0 {
		problems = append(problems, errors.New("initial-cluster and join exclude each other; use initial-cluster on the nodes that bootstrap a new cluster, and join on a node that you add later"))
	}
	if c.LeaderPriority < 0 {
		problems = append(problems, fmt.Errorf("leader priority %d is negative; use 0 here, and a higher one on the nodes that should lead", c.LeaderPriority))
	}
	if c.NonVoter && len(c.Join) == 0 {
		problems = append(problems, errors.New("non-voter needs join, with the address of a member"))
	}
	for _, addr := range c.Join {
		if !isHostPort(addr) || strings.ContainsAny(addr, "= ") {
			problems = append(problems, fmt.Errorf("join address %q: want host:port", addr))
		}
	}
	seen := map[string]bool{}
	for _, m := range c.InitialCluster {
		if err := counter.CheckNodeID(m.ID); err != nil {
			problems = append(problems, fmt.Errorf("initial cluster: %w", err))
		}
		if !isHostPort(m.PeerAddr) {
			problems = append(problems, fmt.Errorf("initial cluster: address %q of %s: want host:port", m.PeerAddr, m.ID))
		}
		if seen[m.ID] || seen[m.PeerAddr] {
			problems = append(problems, fmt.Errorf("initial cluster: %s=%s repeats an ID or address", m.ID, m.PeerAddr))
		}
		seen[m.ID], seen[m.PeerAddr] = true, true
	}
	if len(c.InitialCluster) > 0 && !seen[c.NodeID] {
		problems = append(problems, fmt.Errorf("node %s is not in the initial cluster; add %s=host:port, or use join for a node that joins later", c.NodeID, c.NodeID))
	}
	return errors.Join(problems...)
}

func (c *Config) validateTimeouts() error {
	var problems []error
	for _, d := range []struct {
		name    string
		value   time.Duration
		minimum time.Duration
	}{
		{"heartbeat-timeout", c.HeartbeatTimeout, 5 * time.Millisecond},
		{"election-timeout", c.ElectionTimeout, 5 * time.Millisecond},
		{"leader-lease-timeout", c.LeaderLeaseTimeout, 5 * time.Millisecond},
		{"commit-timeout", c.CommitTimeout, time.Millisecond},
		{"storage-timeout", c.StorageTimeout, 10 * time.Millisecond},
		{"request-timeout", c.RequestTimeout, time.Millisecond},
		{"shutdown-timeout", c.ShutdownTimeout, time.Millisecond},
		{"snapshot-interval", c.SnapshotInterval, 5 * time.Millisecond},
		{"watch-interval", c.WatchInterval, time.Millisecond},
		{"drain-time", c.DrainTime, 0},
	} {
		if d.value < d.minimum {
			problems = append(problems, fmt.Errorf("%s %v is too short; use at least %v", d.name, d.value, d.minimum))
		}
	}
	if c.LeaderLeaseTimeout >= c.HeartbeatTimeout {
		problems = append(problems, fmt.Errorf("leader-lease-timeout %v must be less than heartbeat-timeout %v, so that an old leader steps down before a new one is elected", c.LeaderLeaseTimeout, c.HeartbeatTimeout))
	}
	if c.ElectionTimeout < c.HeartbeatTimeout {
		problems = append(problems, fmt.Errorf("election-timeout %v must be at least the heartbeat-timeout %v", c.ElectionTimeout, c.HeartbeatTimeout))
	}
	if c.ConnectionsMax < 0 {
		problems = append(problems, fmt.Errorf("connections-max %d is negative; use 0 for the limit of open files", c.ConnectionsMax))
	}
	if c.SnapshotThreshold == 0 || c.TrailingLogs == 0 || c.ProposalsMax <= 0 {
		problems = append(problems, errors.New("snapshot-threshold, trailing-logs and proposals-max must be at least 1"))
	}
	if c.ProposalsMax > ProposalsMaxMax {
		problems = append(problems, fmt.Errorf("proposals-max %d is too large; use at most %d", c.ProposalsMax, ProposalsMaxMax))
	}
	if c.MemoryBytesMax != 0 && c.MemoryBytesMax < memoryBytesMaxMin {
		problems = append(problems, fmt.Errorf("memory-bytes-max %d is too small; it counts bytes, so use %d for 512 MiB", c.MemoryBytesMax, 512<<20))
	}
	if c.LogBytesMax != 0 && c.LogBytesMax < LogBytesMaxMin {
		problems = append(problems, fmt.Errorf("log-bytes-max %d is too small; use at least %d, or 0 for no limit", c.LogBytesMax, LogBytesMaxMin))
	}
	if c.WatchEventsMax <= 0 || c.WatchBytesMax <= 0 || c.MaxWatchers <= 0 {
		problems = append(problems, errors.New("watch-events-max, watch-bytes-max and max-watchers must be at least 1"))
	}
	return errors.Join(problems...)
}

func (c *Config) validateLimits() error {
	var problems []error
	for _, limit := range []struct {
		name  string
		value int
	}{{"user-mutations-max", c.UserMutationsMax}, {"user-reads-max", c.UserReadsMax}} {
		if limit.value < 0 || limit.value > ratelimit.CallsMaxMax {
			problems = append(problems, fmt.Errorf("%s %d is out of range; use 1 to %d, or 0 for no limit", limit.name, limit.value, ratelimit.CallsMaxMax))
		}
	}
	if c.CPUs < 0 {
		problems = append(problems, errors.New("CPUs must not be negative; use 0 for GOMAXPROCS"))
	}
	if c.UserOperationsMax < 0 || c.UserWatchersMax < 0 {
		problems = append(problems, errors.New("user-operations-max and user-watchers-max must not be negative; use 0 for no limit"))
	}
	if w := c.UserCallsWindow; w < time.Second || w > ratelimit.WindowMax || w%time.Second != 0 {
		problems = append(problems, fmt.Errorf("user-calls-window %v is not valid; use whole seconds from 1s to %v", w, ratelimit.WindowMax))
	}
	return errors.Join(append(problems, quota.Validate(c.PrefixBytesMax))...)
}

// isHostPort reports whether addr is host:port with a port from 0 to 65535. The host may be empty.
func isHostPort(addr string) bool {
	_, port, err := net.SplitHostPort(addr)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	return err == nil
}

func isUnspecified(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return host == "" || (ip != nil && ip.IsUnspecified())
}
