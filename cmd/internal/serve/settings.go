package serve

import (
	"strings"

	"github.com/spf13/pflag"

	"tally/server"
)

// settings is everything that a user can set.
type settings struct {
	Node      server.Config
	LogFormat string
	LogLevel  string
	// ConfigFile is the YAML file to read. The file itself cannot set it.
	ConfigFile string

	// fixed has the names of the settings that flags or the environment have set. They take
	// precedence over the file.
	fixed map[string]bool
	// given also has those that the file has set.
	given map[string]bool
	// logsToJournal is true if systemd's journal receives the log.
	logsToJournal bool
}

// The log formats.
const (
	logFormatAuto = "auto" // text on a terminal, otherwise JSON
	logFormatText = "text"
	logFormatJSON = "json"
)

func defaultSettings() settings {
	return settings{Node: server.Default(), LogFormat: logFormatAuto, LogLevel: "info"}
}

// flagSet returns the flags of all groups.
func flagSet(groups []flagGroup) *pflag.FlagSet {
	flags := pflag.NewFlagSet("settings", pflag.ContinueOnError)
	for _, g := range groups {
		flags.AddFlagSet(g.Flags)
	}
	return flags
}

// standsAlone reports whether the node bootstraps a cluster of its own.
func (s *settings) standsAlone() bool {
	return len(s.Node.InitialCluster) == 0 && len(s.Node.Join) == 0 && len(s.Node.Peers) == 0
}

// flagGroup is a section of --help.
type flagGroup struct {
	Title string
	Flags *pflag.FlagSet
}

// flagGroups returns the flags of all settings. The flags are bound to the fields of s and default
// to their current values. A flag's name is also its key in the configuration file; its environment
// variable follows from the name, see environName.
func (s *settings) flagGroups() []flagGroup {
	c := &s.Node
	group := func(title string, define func(*pflag.FlagSet)) flagGroup {
		flags := pflag.NewFlagSet(title, pflag.ContinueOnError)
		flags.SortFlags = false
		define(flags)
		ReadNumbers(flags)
		return flagGroup{Title: title, Flags: flags}
	}
	return []flagGroup{
		group("This node", func(f *pflag.FlagSet) {
			f.StringVar(&c.NodeID, "node-id", c.NodeID, "unique `ID` of the node; the ID of a removed node cannot be used again")
			f.StringVar(&c.DataDir, "data-dir", c.DataDir, "`directory` for all data of the node")
			f.StringVar(&c.HTTPAddr, "http-addr", c.HTTPAddr, "`host:port` to listen on for clients")
			f.StringVar(&c.AdvertiseHTTPURL, "advertise-http-url", c.AdvertiseHTTPURL, "`URL` at which clients reach the node (default: --http-addr)")
			f.StringVar(&c.RedisAddr, "redis-addr", c.RedisAddr, "`host:port` to listen on for Redis clients (default: none)")
			f.StringVar(&c.AdvertiseRedisAddr, "advertise-redis-addr", c.AdvertiseRedisAddr, "`host:port` at which Redis clients in Sentinel mode reach the node (default: --redis-addr)")
			f.StringVar(&c.PeerAddr, "peer-addr", c.PeerAddr, "`host:port` to listen on for other nodes")
			f.StringVar(&c.AdvertisePeerAddr, "advertise-peer-addr", c.AdvertisePeerAddr, "`host:port` at which other nodes reach the node (default: --peer-addr)")
			f.StringVar(&s.ConfigFile, "config", s.ConfigFile, "YAML `file` with settings; its keys are the names of these flags")
		}),
		group("Cluster (a node with data stays in its cluster; by default, a new node bootstraps a cluster of one)", func(f *pflag.FlagSet) {
			f.Var((*memberList)(&c.InitialCluster), "initial-cluster", "IDs and peer addresses of all initial members as `n1=host:port,...`; the same on each of them")
			f.StringSliceVar(&c.Join, "join", c.Join, "peer address `host:port` of a member through which to join; repeatable, tried in order")
			f.BoolVar(&c.NonVoter, "non-voter", c.NonVoter, "with --join: join as a non-voter; the node becomes a voter if it is later started without this flag")
		}),
		group("Automatic membership (with the same settings, nodes bootstrap, join and replace lost members)", func(f *pflag.FlagSet) {
			f.StringSliceVar(&c.Peers, "peers", c.Peers, "peer addresses `host:port,...` of all nodes; a node with a new data directory then adds a random suffix to its --node-id")
			f.IntVar(&c.Voters, "voters", c.Voters, "number of voters; the first nodes in --peers vote, and the others are non-voters (0: all vote)")
			f.StringVar(&c.RestoreFrom, "restore-from", c.RestoreFrom, "backup `file`, or archive of a continuous backup, to restore when the cluster is bootstrapped; ignored if any node in --peers has data")
		}),
		group("TLS between nodes (set all three or none; the node reloads files that change)", func(f *pflag.FlagSet) {
			f.StringVar(&c.PeerTLSCA, "peer-tls-ca", c.PeerTLSCA, "PEM `file` with the trusted CA certificates")
			f.StringVar(&c.PeerTLSCert, "peer-tls-cert", c.PeerTLSCert, "PEM `file` with the node's certificate; --node-id must be one of its DNS names")
			f.StringVar(&c.PeerTLSKey, "peer-tls-key", c.PeerTLSKey, "PEM `file` with the private key of the certificate")
		}),
		group("TLS for clients (the node reloads files that change)", func(f *pflag.FlagSet) {
			f.StringVar(&c.HTTPTLSCert, "http-tls-cert", c.HTTPTLSCert, "PEM `file` with the certificate that the node presents to clients, followed by any intermediate certificates")
			f.StringVar(&c.HTTPTLSKey, "http-tls-key", c.HTTPTLSKey, "PEM `file` with the private key of the certificate")
			f.BoolVar(&c.TLSTerminated, "tls-terminated", c.TLSTerminated, "clients reach the node through a proxy that terminates TLS, at --advertise-http-url")
		}),
		group("Clients", func(f *pflag.FlagSet) {
			f.StringVar(&c.Identity, "identity", c.Identity, "how clients authenticate: none (every client is an admin) or jwt (bearer tokens)")
			f.StringVar(&c.JWTSecretFile, "jwt-secret-file", c.JWTSecretFile, "`file` with the secret of HS256 tokens: at least 32 bytes, not readable by other users")
			f.StringVar(&c.JWTSecondSecretFile, "jwt-second-secret-file", c.JWTSecondSecretFile, "`file` with a second secret of HS256 tokens, which is also accepted during a rotation")
			f.StringSliceVar(&c.JWTKeyFiles, "jwt-key-file", c.JWTKeyFiles, "`file` with public keys that verify tokens (RSA, EC or Ed25519), as PEM, certificates or JWKS; repeatable")
			f.StringVar(&c.JWTIssuer, "jwt-issuer", c.JWTIssuer, "required issuer (iss) of tokens (default: any)")
			f.StringVar(&c.JWTAudience, "jwt-audience", c.JWTAudience, "required audience (aud) of tokens (default: tokens with an audience are refused)")
			f.StringVar(&c.UserRulesFile, "user-rules-file", c.UserRulesFile, "YAML `file` with the rules for callers with the role user; anything that no rule allows is refused (default: users may do nothing)")
			f.StringVar(&c.BanPrefix, "ban-prefix", c.BanPrefix, "`prefix` of the groups that ban users; with ban:, the writes of the user ann are refused as banned while the counter banned of the group ban:ann is above 0")
			f.StringVar(&c.RevokedTokensFile, "revoked-tokens-file", c.RevokedTokensFile, "YAML `file` that lists users whose older tokens are revoked, each with a cutoff time; SIGHUP reloads it")
			f.StringVar(&c.MetricsFor, "metrics-for", c.MetricsFor, "who may read /metrics: anyone, admin or nobody")
			f.BoolVar(&c.Insecure, "insecure", c.Insecure, "allow clients without tokens or TLS, and nodes without TLS, on addresses other than loopback or behind a proxy")
			f.StringVar(&c.UserSigKeyFile, "usersig-key-file", c.UserSigKeyFile, "`file` with the key that verifies UserSigs, the credentials of the API compatible with Tencent Cloud Chat; needs --sdkappid")
			f.StringVar(&c.UserSigSecondKeyFile, "usersig-second-key-file", c.UserSigSecondKeyFile, "`file` with a second key of UserSigs, which is also accepted during a rotation")
			f.Uint64Var(&c.SDKAppID, "sdkappid", c.SDKAppID, "application ID (SDKAppID) that UserSigs must contain")
			f.StringSliceVar(&c.UserSigAdmins, "usersig-admins", c.UserSigAdmins, "`user` who may call the API compatible with Tencent Cloud Chat; repeatable")
			f.BoolVar(&c.UserSigUsers, "usersig-users", c.UserSigUsers, "with --identity jwt and --user-rules-file: accept every valid UserSig as a token with the role user")
			f.StringSliceVar(&c.AllowedHosts, "allowed-host", c.AllowedHosts, "with --identity none: host `name` under which clients may call the node, besides localhost, IP addresses and the host of --advertise-http-url; repeatable")
			f.StringSliceVar(&c.CORSOrigins, "cors-origin", c.CORSOrigins, "`origin` of web pages that may call the node, such as https://example.org or http://localhost:*; repeatable")
			f.StringSliceVar(&c.RedisMasterNames, "redis-master-name", c.RedisMasterNames, "master `name` that the node lists when a client uses it as a Redis Sentinel; redis-py finds only these names; repeatable")
			f.StringSliceVar(&c.RefuseGroups, "refuse-groups", c.RefuseGroups, "`pattern` of group IDs to refuse, in which * matches any text; repeatable")
			f.BoolVar(&c.RedisAllowFlushDB0, "redis-allow-flush-db0", c.RedisAllowFlushDB0, "let FLUSHDB and FLUSHALL delete Redis database 0, which holds all groups of the HTTP API")
			f.DurationVar(&c.RequestTimeout, "request-timeout", c.RequestTimeout, "maximum duration of a request, except watches")
			f.IntVar(&c.ConnectionsMax, "connections-max", c.ConnectionsMax, "maximum number of client connections; at the limit, the node closes the longest idle connection to accept a new one (0: derived from the limit of open files)")
			f.Uint64Var(&c.MemoryBytesMax, "memory-bytes-max", c.MemoryBytesMax, "memory that the node may use; close to this limit, it refuses new connections (0: the memory limit of the container, if any)")
			f.Uint64Var(&c.StateBytesMax, "state-bytes-max", c.StateBytesMax, "maximum memory for counters, contributions, holds, rankings and deduplication IDs, which is only part of the node's memory; at the limit, writes that add data are refused as state_full (0: no limit); the default shrinks to fit into the memory limit of a container")
			f.Var((*quotaList)(&c.PrefixBytesMax), "prefix-bytes-max", "memory quota as `prefix=size`, such as tenant:*:=100MiB for each tenant; new counters beyond it are refused as state_full; repeatable")
			f.IntVar(&c.ProposalsMax, "proposals-max", c.ProposalsMax, "maximum number of writes that are waiting for the Raft log; more are refused as overloaded; the default grows to 65536 unless the memory limit is below 1 GiB")
		}),
		group("Tokens of an identity provider (with --identity jwt)", func(f *pflag.FlagSet) {
			f.StringVar(&c.OIDCIssuer, "oidc-issuer", c.OIDCIssuer, "`URL` of the provider, exactly as in the iss claim of its tokens")
			f.StringVar(&c.OIDCAudience, "oidc-audience", c.OIDCAudience, "required audience (aud) of the provider's tokens")
			f.StringVar(&c.OIDCAudienceClaim, "oidc-audience-claim", c.OIDCAudienceClaim, "`claim` with the audience, such as client_id (default: aud)")
			f.StringSliceVar(&c.OIDCRequire, "oidc-require", c.OIDCRequire, "`claim=value` that the provider's tokens must contain, such as aal=aal2; repeatable; if you give several values for a claim, one must match")
			f.StringVar(&c.OIDCKeysURL, "oidc-keys-url", c.OIDCKeysURL, "`URL` of the provider's public keys, as JWKS (default: found by OpenID Connect discovery)")
			f.StringVar(&c.OIDCUserPrefix, "oidc-user-prefix", c.OIDCUserPrefix, "`text` to put before the user name (sub) in the provider's tokens, to distinguish these names from the users of your own tokens")
			f.StringVar(&c.OIDCRoleClaim, "oidc-role-claim", c.OIDCRoleClaim, "`claim` with the role, such as app_metadata.tally_role (default: every token has the role user)")
			f.StringVar(&c.OIDCGroupsClaim, "oidc-groups-claim", c.OIDCGroupsClaim, "`claim` with the patterns of the counter groups that a token may access (default: all that the rules allow)")
			f.StringVar(&c.OIDCMayClaim, "oidc-may-claim", c.OIDCMayClaim, "`claim` with the permissions of a token, such as scope (default: all that the rules allow)")
		}),
		group("Visitors without accounts (with --identity jwt and --user-rules-file)", func(f *pflag.FlagSet) {
			f.StringVar(&c.GuestSecretFile, "guest-secret-file", c.GuestSecretFile, "`file` with the secret that signs the tokens of guests (visitors without accounts), the same on all nodes (default: no guests)")
			f.StringVar(&c.GuestSecondSecretFile, "guest-second-secret-file", c.GuestSecondSecretFile, "`file` with a second secret of guests' tokens, which is also accepted during a rotation")
			f.IntVar(&c.AddressRequestsMax, "address-requests-max", c.AddressRequestsMax, "maximum number of requests per 5 seconds from the visitors at one IP address, on this node (0: no limit)")
			f.IntVar(&c.AddressStreamsMax, "address-streams-max", c.AddressStreamsMax, "maximum number of watches and live queries of the visitors at one IP address; each counts once for every 10 groups (0: no limit)")
			f.IntVar(&c.AddressGuestsMax, "address-guests-max", c.AddressGuestsMax, "maximum number of new guests per hour from one IP address, on this node (0: no limit)")
			f.StringSliceVar(&c.TrustedProxies, "trusted-proxy", c.TrustedProxies, "IP `address` or network of a proxy whose X-Forwarded-For names the client; repeatable")
			f.DurationVar(&c.PublicMaxAge, "public-max-age", c.PublicMaxAge, "how long caches may keep the response to a stale read (a read of one node's own data) without a token, in whole seconds (0: not at all)")
		}),
		group("Rate limit of each user", func(f *pflag.FlagSet) {
			f.IntVar(&c.UserMutationsMax, "user-mutations-max", c.UserMutationsMax, "maximum number of writes for each user per --user-calls-window, across all nodes; more are refused as rate_limited (0: no limit)")
			f.IntVar(&c.UserReadsMax, "user-reads-max", c.UserReadsMax, "maximum number of reads for each user per --user-calls-window (0: no limit)")
			f.IntVar(&c.UserOperationsMax, "user-operations-max", c.UserOperationsMax, "maximum number of operations in a batch (0: no limit)")
			f.DurationVar(&c.UserCallsWindow, "user-calls-window", c.UserCallsWindow, "length of the rate limit's window, in whole seconds from 1s to 1h")
		}),
		group("Watches", func(f *pflag.FlagSet) {
			f.IntVar(&c.MaxWatchers, "max-watchers", c.MaxWatchers, "maximum number of watched groups on this node, and a separate maximum for live queries; more are refused as too_many_watchers")
			f.IntVar(&c.UserWatchersMax, "user-watchers-max", c.UserWatchersMax, "maximum number of groups that one rate-limited user can watch on this node (0: no limit)")
			f.BoolVar(&c.SocketRequests, "socket-requests", c.SocketRequests, "let browsers read and update counters over their WebSocket; a proxy cannot filter or limit those requests")
			f.DurationVar(&c.WatchInterval, "watch-interval", c.WatchInterval, "minimum time between responses to a busy watcher; changes in between are sent together")
			f.IntVar(&c.WatchEventsMax, "watch-events-max", c.WatchEventsMax, "number of recent events kept for watchers that reconnect")
			f.IntVar(&c.WatchBytesMax, "watch-bytes-max", c.WatchBytesMax, "maximum memory for the recent events that are kept for watchers")
			f.DurationVar(&c.History, "history", c.History, "how long to keep events on disk, such as 72h, so that consumers of the change feed can resume after a long pause or a restart (0: off)")
			f.Uint64Var(&c.HistoryBytesMax, "history-bytes-max", c.HistoryBytesMax, "maximum disk space for the events that --history keeps; the oldest events are deleted first; if you set --history, the default is 10GiB")
		}),
		group("Continuous backup (the same on all nodes)", func(f *pflag.FlagSet) {
			f.StringVar(&c.BackupTo, "backup-to", c.BackupTo, "`archive` to upload to: s3://bucket/prefix, or a directory that all nodes share (default: none)")
			f.DurationVar(&c.BackupInterval, "backup-interval", c.BackupInterval, "how often new writes are uploaded; if all nodes are lost, the writes since the last successful upload are lost")
			f.DurationVar(&c.BackupKeep, "backup-keep", c.BackupKeep, "retention of the archive: how far back point-in-time recovery can go")
			BucketFlags(f, c)
			f.StringVar(&c.BackupEncryption, "backup-encryption", c.BackupEncryption, "server-side `encryption` that uploads request, if the bucket's policy requires it: AES256, aws:kms or aws:kms:dsse; append :KEY to name a KMS key (default: that of the bucket)")
		}),
		group("Failover", func(f *pflag.FlagSet) {
			f.DurationVar(&c.HeartbeatTimeout, "heartbeat-timeout", c.HeartbeatTimeout, "how long a follower waits for a leader before it starts an election")
			f.DurationVar(&c.ElectionTimeout, "election-timeout", c.ElectionTimeout, "how long a candidate waits for votes before it starts another election")
			f.DurationVar(&c.LeaderLeaseTimeout, "leader-lease-timeout", c.LeaderLeaseTimeout, "how long a leader waits for a quorum before it steps down; must be less than --heartbeat-timeout")
			f.IntVar(&c.LeaderPriority, "leader-priority", c.LeaderPriority, "the leader transfers leadership to a healthy voter with a higher `number`; raise it on the nodes near the application")
			f.BoolVar(&c.TolerateSlowDisk, "tolerate-slow-disk", c.TolerateSlowDisk, "stay ready and keep the leadership while this node's disk is slow; a disk that hangs is still detected")
			f.DurationVar(&c.CommitTimeout, "commit-timeout", c.CommitTimeout, "how long the leader may wait before it tells followers about the last commit, if no new writes arrive")
			f.DurationVar(&c.StorageTimeout, "storage-timeout", c.StorageTimeout, "how long a disk operation such as fsync may take before the node exits")
			f.BoolVar(&c.RefuseWhileLoading, "refuse-while-loading", c.RefuseWhileLoading, "answer /livez and refuse other requests while the node loads its data, instead of letting them wait")
			f.DurationVar(&c.DrainTime, "drain-time", c.DrainTime, "how long to report that the node is not ready before it stops, so that load balancers notice")
			f.DurationVar(&c.ShutdownTimeout, "shutdown-timeout", c.ShutdownTimeout, "how long a clean shutdown may take")
		}),
		group("Log and snapshots", func(f *pflag.FlagSet) {
			f.StringVar((*string)(&c.LogStore), "log-store", string(c.LogStore), "format of the log on disk: wal, or boltdb, which needs twice as many fsync calls; a log in the other format is converted at startup (default: the existing format, or wal for a new data directory)")
			f.DurationVar(&c.SnapshotInterval, "snapshot-interval", c.SnapshotInterval, "how often to check whether a snapshot is due")
			f.Uint64Var(&c.SnapshotThreshold, "snapshot-threshold", c.SnapshotThreshold, "take a snapshot after this many log entries; the default grows with the amount of data")
			f.Uint64Var(&c.TrailingLogs, "trailing-logs", c.TrailingLogs, "number of log entries to keep after a snapshot, for followers that lag behind; the default grows with the amount of data")
			f.Uint64Var(&c.LogBytesMax, "log-bytes-max", c.LogBytesMax, "take a snapshot after this many bytes of new log entries, and keep up to about this much log after a snapshot (0: no limit)")
			f.Uint64Var(&c.DiskReserveBytes, "disk-reserve-bytes", c.DiskReserveBytes, "refuse writes as disk_full when the disk has less free space than this (0: never)")
		}),
		group("Diagnostics", func(f *pflag.FlagSet) {
			f.StringVar(&s.LogFormat, "log-format", s.LogFormat, "auto (text on a terminal, otherwise JSON), text or json")
			f.StringVar(&s.LogLevel, "log-level", s.LogLevel, "trace, debug, info, warn, error or off")
		}),
	}
}

// memberList is the flag value of --initial-cluster. A repeated flag adds members, as --join does.
type memberList []server.Member

func (l *memberList) Set(text string) error {
	if text == "" {
		*l = nil
		return nil
	}
	members, err := server.ParseInitialCluster(text)
	*l = append(*l, members...)
	return err
}

func (l *memberList) String() string {
	entries := make([]string, len(*l))
	for i, m := range *l {
		entries[i] = m.ID + "=" + m.PeerAddr
	}
	return strings.Join(entries, ",")
}

func (l *memberList) Type() string { return "members" }
