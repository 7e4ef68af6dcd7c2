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
		group("Cluster (a node with data stays in its cluster; by default a new node is a cluster of its own)", func(f *pflag.FlagSet) {
			f.Var((*memberList)(&c.InitialCluster), "initial-cluster", "IDs and peer addresses of all initial members as `n1=host:port,...`; the same on each of them")
			f.StringSliceVar(&c.Join, "join", c.Join, "peer address `host:port` of a member through which to join; repeatable, tried in order")
			f.BoolVar(&c.NonVoter, "non-voter", c.NonVoter, "with --join: join without a vote; after a start without this flag, the node becomes a voter")
		}),
		group("Cluster with the same settings on all nodes, which join and replace each other by themselves", func(f *pflag.FlagSet) {
			f.StringSliceVar(&c.Peers, "peers", c.Peers, "peer addresses `host:port,...` of all nodes; --node-id is then a name, to which a new data directory adds a random suffix")
			f.IntVar(&c.Voters, "voters", c.Voters, "how many of --peers vote, from the first on (0: all)")
			f.StringVar(&c.RestoreFrom, "restore-from", c.RestoreFrom, "backup `file` or archive with which the cluster begins if all --peers are empty; ignored otherwise")
		}),
		group("TLS between nodes (set all three or none; the node reloads files that change)", func(f *pflag.FlagSet) {
			f.StringVar(&c.PeerTLSCA, "peer-tls-ca", c.PeerTLSCA, "PEM `file` with the trusted certificate authorities")
			f.StringVar(&c.PeerTLSCert, "peer-tls-cert", c.PeerTLSCert, "PEM `file` with the node's certificate; --node-id must be one of its DNS names")
			f.StringVar(&c.PeerTLSKey, "peer-tls-key", c.PeerTLSKey, "PEM `file` with the private key of the certificate")
		}),
		group("TLS for clients (the node reloads files that change)", func(f *pflag.FlagSet) {
			f.StringVar(&c.HTTPTLSCert, "http-tls-cert", c.HTTPTLSCert, "PEM `file` with the certificate for clients, and intermediate ones if there are any")
			f.StringVar(&c.HTTPTLSKey, "http-tls-key", c.HTTPTLSKey, "PEM `file` with the private key of the certificate")
			f.BoolVar(&c.TLSTerminated, "tls-terminated", c.TLSTerminated, "clients reach the node through a proxy that does TLS, at --advertise-http-url")
		}),
		group("Clients", func(f *pflag.FlagSet) {
			f.StringVar(&c.Identity, "identity", c.Identity, "how clients authenticate: none (every client is an admin) or jwt (bearer tokens)")
			f.StringVar(&c.JWTSecretFile, "jwt-secret-file", c.JWTSecretFile, "`file` with the secret of HS256 tokens: at least 32 bytes, not readable by other users")
			f.StringVar(&c.JWTSecondSecretFile, "jwt-second-secret-file", c.JWTSecondSecretFile, "`file` with a second secret of HS256 tokens, which is also accepted during a rotation")
			f.StringSliceVar(&c.JWTKeyFiles, "jwt-key-file", c.JWTKeyFiles, "`file` with public keys of tokens (RSA, EC or Ed25519), as PEM, certificates or JWKS; repeatable")
			f.StringVar(&c.JWTIssuer, "jwt-issuer", c.JWTIssuer, "required issuer (iss) of tokens (default: any)")
			f.StringVar(&c.JWTAudience, "jwt-audience", c.JWTAudience, "required audience (aud) of tokens (default: tokens with an audience are refused)")
			f.StringVar(&c.UserRulesFile, "user-rules-file", c.UserRulesFile, "YAML `file` with the rules for callers with the role user; everything else is refused (default: their tokens decide)")
			f.StringVar(&c.RevokedTokensFile, "revoked-tokens-file", c.RevokedTokensFile, "YAML `file` with users, each with a time until which their tokens are refused; SIGHUP reloads it")
			f.StringVar(&c.MetricsFor, "metrics-for", c.MetricsFor, "who may read /metrics: anyone, admin or nobody")
			f.BoolVar(&c.Insecure, "insecure", c.Insecure, "allow clients without tokens or TLS, and nodes without TLS, on addresses other than loopback")
			f.StringVar(&c.UserSigKeyFile, "usersig-key-file", c.UserSigKeyFile, "`file` with the key of UserSigs, for the API compatible with Tencent Cloud Chat; needs --sdkappid")
			f.StringVar(&c.UserSigSecondKeyFile, "usersig-second-key-file", c.UserSigSecondKeyFile, "`file` with a second key of UserSigs, which is also accepted during a rotation")
			f.Uint64Var(&c.SDKAppID, "sdkappid", c.SDKAppID, "application ID in those UserSigs")
			f.StringSliceVar(&c.UserSigAdmins, "usersig-admins", c.UserSigAdmins, "`user` who may call that API; repeatable")
			f.BoolVar(&c.UserSigUsers, "usersig-users", c.UserSigUsers, "with --identity jwt: accept every valid UserSig as a token with the role user")
			f.StringSliceVar(&c.AllowedHosts, "allowed-host", c.AllowedHosts, "with --identity none: host `name` under which clients may call the node, besides localhost, IP addresses and that of --advertise-http-url; repeatable")
			f.StringSliceVar(&c.CORSOrigins, "cors-origin", c.CORSOrigins, "`origin` of web pages that may call the node, such as https://example.org or http://localhost:*; repeatable")
			f.StringSliceVar(&c.RedisMasterNames, "redis-master-name", c.RedisMasterNames, "master `name` that the node lists as a Sentinel, which redis-py needs; repeatable")
			f.StringSliceVar(&c.RefuseGroups, "refuse-groups", c.RefuseGroups, "`pattern` of group IDs to refuse, in which * matches any text; repeatable")
			f.BoolVar(&c.RedisAllowFlushDB0, "redis-allow-flush-db0", c.RedisAllowFlushDB0, "let FLUSHDB and FLUSHALL delete Redis database 0, which holds all groups of the HTTP API")
			f.DurationVar(&c.RequestTimeout, "request-timeout", c.RequestTimeout, "maximum duration of a request, except watches")
			f.IntVar(&c.ConnectionsMax, "connections-max", c.ConnectionsMax, "maximum number of client connections; a new one then closes the longest idle one (0: limited by open files)")
			f.Uint64Var(&c.MemoryBytesMax, "memory-bytes-max", c.MemoryBytesMax, "memory that the node may use; near it, new connections are refused (0: the limit of the container, if any)")
			f.Uint64Var(&c.StateBytesMax, "state-bytes-max", c.StateBytesMax, "refuse new counters as state_full when all counters take this many bytes of memory (0: no limit); the default shrinks to fit into the memory limit of a container")
			f.Var((*quotaList)(&c.PrefixBytesMax), "prefix-bytes-max", "memory quota as `prefix=size`, such as tenant:*:=100MiB for each tenant; new counters beyond it are refused as state_full; repeatable")
			f.IntVar(&c.ProposalsMax, "proposals-max", c.ProposalsMax, "maximum number of changes that wait for the log; more are refused as overloaded; the default grows to 65536 unless the memory limit is below 1 GiB")
		}),
		group("Tokens of an identity provider (with --identity jwt)", func(f *pflag.FlagSet) {
			f.StringVar(&c.OIDCIssuer, "oidc-issuer", c.OIDCIssuer, "`URL` of the provider, exactly as in the claim iss of its tokens")
			f.StringVar(&c.OIDCAudience, "oidc-audience", c.OIDCAudience, "required audience (aud) of its tokens")
			f.StringVar(&c.OIDCAudienceClaim, "oidc-audience-claim", c.OIDCAudienceClaim, "`claim` with the audience, such as client_id (default: aud)")
			f.StringSliceVar(&c.OIDCRequire, "oidc-require", c.OIDCRequire, "`claim=value` that its tokens must have, such as aal=aal2; repeatable, and one of the values of a claim is enough")
			f.StringVar(&c.OIDCKeysURL, "oidc-keys-url", c.OIDCKeysURL, "`URL` of its keys, as JWKS (default: found by discovery)")
			f.StringVar(&c.OIDCUserPrefix, "oidc-user-prefix", c.OIDCUserPrefix, "`text` before the sub of its tokens, so that its users differ from those of your own tokens")
			f.StringVar(&c.OIDCRoleClaim, "oidc-role-claim", c.OIDCRoleClaim, "`claim` with the role, such as app_metadata.tally_role (default: every token has the role user)")
			f.StringVar(&c.OIDCGroupsClaim, "oidc-groups-claim", c.OIDCGroupsClaim, "`claim` with the patterns of the groups that a token is for (default: all that the rules allow)")
			f.StringVar(&c.OIDCMayClaim, "oidc-may-claim", c.OIDCMayClaim, "`claim` with the permissions of a token, such as scope (default: all that the rules allow)")
		}),
		group("Visitors without accounts (with --identity jwt and --user-rules-file)", func(f *pflag.FlagSet) {
			f.StringVar(&c.GuestSecretFile, "guest-secret-file", c.GuestSecretFile, "`file` with the secret of guests' tokens, the same on all nodes (default: no guests)")
			f.StringVar(&c.GuestSecondSecretFile, "guest-second-secret-file", c.GuestSecondSecretFile, "`file` with a second secret of guests' tokens, which is also accepted during a rotation")
			f.IntVar(&c.AddressRequestsMax, "address-requests-max", c.AddressRequestsMax, "maximum number of requests in 5 seconds from the visitors of one address, on this node (0: no limit)")
			f.IntVar(&c.AddressStreamsMax, "address-streams-max", c.AddressStreamsMax, "maximum number of their watches and live queries; each counts once for every 10 groups (0: no limit)")
			f.IntVar(&c.AddressGuestsMax, "address-guests-max", c.AddressGuestsMax, "maximum number of new guests in an hour for one address, on this node (0: no limit)")
			f.StringSliceVar(&c.TrustedProxies, "trusted-proxy", c.TrustedProxies, "IP `address` or network of a proxy whose X-Forwarded-For names the client; repeatable")
			f.DurationVar(&c.PublicMaxAge, "public-max-age", c.PublicMaxAge, "how long caches may keep the reply to a stale read without a token, in whole seconds (0: not at all)")
		}),
		group("Rate limit of each user", func(f *pflag.FlagSet) {
			f.IntVar(&c.UserMutationsMax, "user-mutations-max", c.UserMutationsMax, "maximum number of changes in a window, over all nodes; more are refused as rate_limited (0: no limit)")
			f.IntVar(&c.UserReadsMax, "user-reads-max", c.UserReadsMax, "maximum number of reads in a window (0: no limit)")
			f.IntVar(&c.UserOperationsMax, "user-operations-max", c.UserOperationsMax, "maximum number of operations in a batch (0: no limit)")
			f.DurationVar(&c.UserCallsWindow, "user-calls-window", c.UserCallsWindow, "length of the window, in whole seconds from 1s to 1h")
		}),
		group("Watches", func(f *pflag.FlagSet) {
			f.IntVar(&c.MaxWatchers, "max-watchers", c.MaxWatchers, "maximum number of watched groups over all connections, and of live queries; more are refused as too_many_watchers")
			f.IntVar(&c.UserWatchersMax, "user-watchers-max", c.UserWatchersMax, "maximum number of groups that one user with a call limit can watch on this node (0: no limit)")
			f.BoolVar(&c.SocketRequests, "socket-requests", c.SocketRequests, "let pages read and change counters on their WebSocket; a proxy cannot filter or limit those requests")
			f.DurationVar(&c.WatchInterval, "watch-interval", c.WatchInterval, "minimum time between replies to a busy watcher; changes in between are sent together")
			f.IntVar(&c.WatchEventsMax, "watch-events-max", c.WatchEventsMax, "number of recent events kept for watchers that reconnect")
			f.IntVar(&c.WatchBytesMax, "watch-bytes-max", c.WatchBytesMax, "maximum memory for those events")
			f.DurationVar(&c.History, "history", c.History, "keep the events of this time on disk, such as 72h, so that watchers of a prefix can resume after days and restarts (0: off)")
			f.Uint64Var(&c.HistoryBytesMax, "history-bytes-max", c.HistoryBytesMax, "maximum disk space of the history; the oldest events are deleted first")
		}),
		group("Continuous backup (the same on all nodes)", func(f *pflag.FlagSet) {
			f.StringVar(&c.BackupTo, "backup-to", c.BackupTo, "`archive` to keep: s3://bucket/prefix, or a directory that all nodes share (default: none)")
			f.DurationVar(&c.BackupInterval, "backup-interval", c.BackupInterval, "how often changes are uploaded; the loss of all nodes costs about this much")
			f.DurationVar(&c.BackupKeep, "backup-keep", c.BackupKeep, "how far back a state can be restored")
			BucketFlags(f, c)
		}),
		group("Failover", func(f *pflag.FlagSet) {
			f.DurationVar(&c.HeartbeatTimeout, "heartbeat-timeout", c.HeartbeatTimeout, "how long a follower waits for a leader before it starts an election")
			f.DurationVar(&c.ElectionTimeout, "election-timeout", c.ElectionTimeout, "how long a candidate waits for votes before it starts another election")
			f.DurationVar(&c.LeaderLeaseTimeout, "leader-lease-timeout", c.LeaderLeaseTimeout, "how long a leader without a majority stays leader; less than --heartbeat-timeout")
			f.IntVar(&c.LeaderPriority, "leader-priority", c.LeaderPriority, "a leader hands over to a healthy voter with a higher `number`; raise it on the nodes near the application")
			f.BoolVar(&c.TolerateSlowDisk, "tolerate-slow-disk", c.TolerateSlowDisk, "stay ready and keep the leadership while this node's disk is slow; a disk that hangs is still detected")
			f.DurationVar(&c.CommitTimeout, "commit-timeout", c.CommitTimeout, "how long followers may lag behind the last commit while no new changes arrive")
			f.DurationVar(&c.StorageTimeout, "storage-timeout", c.StorageTimeout, "how long a disk operation may take before the node stops itself")
			f.BoolVar(&c.RefuseWhileLoading, "refuse-while-loading", c.RefuseWhileLoading, "answer /livez and refuse other requests while the node loads its data, instead of letting them wait")
			f.DurationVar(&c.DrainTime, "drain-time", c.DrainTime, "how long to report that the node is not ready before it stops, so that load balancers notice")
			f.DurationVar(&c.ShutdownTimeout, "shutdown-timeout", c.ShutdownTimeout, "how long a clean shutdown may take")
		}),
		group("Log and snapshots", func(f *pflag.FlagSet) {
			f.StringVar((*string)(&c.LogStore), "log-store", string(c.LogStore), "format of the log on disk: wal, or boltdb, which needs twice as many syncs; a log of the other format is converted at the start (default: that of the data directory, wal for a new one)")
			f.DurationVar(&c.SnapshotInterval, "snapshot-interval", c.SnapshotInterval, "how often to check whether a snapshot is due")
			f.Uint64Var(&c.SnapshotThreshold, "snapshot-threshold", c.SnapshotThreshold, "take a snapshot after this many log entries; the default grows with the state")
			f.Uint64Var(&c.TrailingLogs, "trailing-logs", c.TrailingLogs, "number of log entries to keep after a snapshot, for followers that lag behind; the default grows with the state")
			f.Uint64Var(&c.LogBytesMax, "log-bytes-max", c.LogBytesMax, "take a snapshot after this many bytes of log, and keep no more after it (0: no limit)")
			f.Uint64Var(&c.DiskReserveBytes, "disk-reserve-bytes", c.DiskReserveBytes, "refuse changes when fewer bytes are free on the disk (0: never)")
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
