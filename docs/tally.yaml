# All settings of a node, with their defaults.
#
#   tally serve --config tally.yaml
#
# A key is the name of the flag. Flags (--node-id n1) and environment variables
# (TALLY_NODE_ID=n1) override the file. Unknown keys are errors. Lists may also be
# written as text with commas. Numbers are always decimal, so 010 means 10. Sizes are
# bytes, or have a unit: KiB, MiB, GiB and TiB are powers of 1024, and kB, MB, GB and
# TB of 1000.

# --- This node ---------------------------------------------------------------

# Unique ID of the node: a DNS name of 1 to 63 letters, digits, '.', '_' or '-'. The
# ID of a removed node cannot be used again.
node-id: n1

# Directory for all data of the node.
data-dir: tally-data

# Where to listen for clients, and the URL at which clients reach the node if that
# differs, for example behind a proxy.
http-addr: 127.0.0.1:8101
advertise-http-url: ""

# Where to listen for Redis clients, for example 127.0.0.1:6381, and the address
# at which clients in Sentinel mode reach this node if that differs.
redis-addr: ""
advertise-redis-addr: ""

# The master names that the node lists as a Sentinel. redis-py finds only these.
redis-master-name: [mymaster]

# Where to listen for other nodes, and the address at which they reach this node
# if that differs.
peer-addr: 127.0.0.1:9101
advertise-peer-addr: ""

# --- Cluster -----------------------------------------------------------------
# These settings say how a node with an empty data directory finds its cluster. Without
# initial-cluster and join, it bootstraps a cluster of one. A node with data stays in its
# cluster. It uses the addresses to find members that have moved, and to notice if the
# addresses belong to another cluster. See also non-voter.

# All initial members, the same list on each of them:
#   [n1=10.0.0.1:9101, n2=10.0.0.2:9101, n3=10.0.0.3:9101]
initial-cluster: []

# For a node that joins later: peer addresses of members, tried in order.
#   [10.0.0.1:9101, 10.0.0.2:9101]
join: []

# Join without a vote. A non-voter has all data and serves clients, but does not
# count towards the quorum. "tally join" makes it a voter later. Keep this setting while
# join is set: otherwise the node becomes a voter at its next start.
non-voter: false

# In place of the three settings above: the peer addresses of all nodes, the same list
# on each. The nodes then bootstrap the cluster, join it and replace lost members by
# themselves. node-id is only a name. See docs/operating/members.md#automatic-membership.
#   [tally-0.tally:9101, tally-1.tally:9101, tally-2.tally:9101]
peers: []

# Number of voters. The first nodes in peers vote, and the others are non-voters. With 0,
# all nodes vote.
voters: 0

# A backup file or an archive to restore when the cluster is bootstrapped. It is ignored
# if any node in peers has data.
restore-from: ""

# --- TLS between nodes -------------------------------------------------------
# PEM files: all three or none, and the same choice on every node. The node reloads
# files that change. "tally certs" creates them; see docs/operating/install.md#tls-and-tokens.

# Trusted CAs.
peer-tls-ca: ""

# Certificate of the node, with node-id among its DNS names, and its private key.
peer-tls-cert: ""
peer-tls-key: ""

# --- TLS for clients ---------------------------------------------------------

# PEM files with the certificate of the node, followed by intermediate ones if there
# are any, and with its private key: both or none. The node reloads files that change.
http-tls-cert: ""
http-tls-key: ""

# Clients reach the node through a proxy that terminates TLS, at advertise-http-url.
tls-terminated: false

# --- Clients -----------------------------------------------------------------

# How clients authenticate.
#   none  every client is an admin; allowed only on loopback or with insecure
#   jwt   clients send bearer tokens, verified with the secret or keys below
identity: none

# Allow identity none, tokens without TLS, and nodes without TLS on addresses other
# than loopback. Also allow identity none behind a proxy, or with a UserSig key.
insecure: false

# Secret of HS256 tokens: at least 32 bytes, in a file that other users cannot read.
#   (umask 077; openssl rand -base64 48 >secret)
jwt-secret-file: ""

# A second secret, accepted during a rotation (docs/operating/upgrading.md#rotate-credentials).
jwt-second-secret-file: ""

# Public keys that verify tokens (RSA, EC or Ed25519), as PEM, certificates or JWKS.
jwt-key-file: []

# Required issuer (iss) and audience (aud) of tokens. Without an audience here,
# tokens that have one are refused, because they are meant for another service.
jwt-issuer: ""
jwt-audience: ""

# What callers with the role user may do (docs/using/access.md). Everything else is refused.
# Without this file, a user may do nothing.
user-rules-file: ""

# With a prefix such as "ban:", the user ann cannot write while the counter "banned" of the
# group ban:ann is above 0 (docs/using/access.md). Give all nodes the same prefix.
ban-prefix: ""

# Users whose older tokens are refused (docs/operating/monitoring.md). SIGHUP reloads the file.
revoked-tokens-file: ""

# The application's identity provider (docs/operating/security.md): its URL exactly as
# in the iss claim, the required audience, and the URL of its public keys. If oidc-keys-url
# is empty, the node finds the keys by OpenID Connect discovery.
oidc-issuer: ""
oidc-audience: ""
oidc-keys-url: ""

# The claim that has the audience, if it is not aud.
oidc-audience-claim: ""

# Claims that the provider's tokens must contain, such as [aal=aal2].
oidc-require: []

# Text to put before the user name (sub) in the provider's tokens, to distinguish these
# names from the users of your own tokens.
oidc-user-prefix: ""

# The claims in the provider's tokens that contain the role, the group patterns and the
# permissions. By default, every token has the role user and may do what the rules allow.
oidc-role-claim: ""
oidc-groups-claim: ""
oidc-may-claim: ""

# Who may read /metrics: anyone, admin or nobody.
metrics-for: anyone

# For the API compatible with Tencent Cloud Chat (docs/using/tencent.md): the
# file with the key of UserSigs, the application ID in them, and the users who may
# call it. Without key and application ID its clients authenticate like all others.
usersig-key-file: ""
sdkappid: 0
usersig-admins: [administrator]

# A second key, accepted during a rotation (docs/operating/upgrading.md#rotate-credentials).
usersig-second-key-file: ""
# With identity jwt and rules: accept every valid UserSig as a token with the role user.
usersig-users: false

# With identity none: host names under which clients may call the node, besides
# localhost, IP addresses, and the host of advertise-http-url.
allowed-host: []

# Web pages that may call the node: https://example.org, http://localhost:* for any
# port, or * for all pages.
cors-origin: []

# Patterns of group IDs to refuse; * matches any text.
refuse-groups: ["*@TOPIC#*"]

# Let FLUSHDB and FLUSHALL delete Redis database 0, which holds all groups of the
# HTTP API.
redis-allow-flush-db0: false

# Maximum duration of a request, except watches.
request-timeout: 5s

# Maximum number of HTTP and Redis connections together. At the limit, the node closes an
# idle connection to accept a new one.
# 0 uses the limit of open files (ulimit -n) minus a reserve for the node itself.
# With tokens, up to 75% more are accepted while watches of users or visitors fill the
# limit, so that other callers are still served. These need open files too, so with 0 only
# 48 more are accepted. For full reserves, set this to about half of the limit of open files.
connections-max: 0

# The memory that the node may use. Close to this limit, the node refuses new connections.
# 0 uses the memory limit of the container, if there is one.
memory-bytes-max: 0

# Memory for all counters in bytes; 0 is no limit. When it is full, changes that add
# groups or counters are refused with 409 state_full. Other changes and deletes continue.
# Users with a rate limit are refused at 90%. The value of the leader applies.
# The default is 1 GiB, or less if the memory of the node is limited: at most a quarter
# of that limit. docs/operating/sizing.md has the formula.
# state-bytes-max: 1GiB

# Memory quotas for the groups under a prefix, each written as PREFIX=SIZE. For example,
# ["tenant:*:=100MiB", "tenant:acme:=500MiB"] allows 100 MiB for each tenant, and more for
# one of them. Use the same list on all nodes. A reload applies new sizes and exceptions
# (docs/operating/sizing.md#questions-about-memory-quotas).
prefix-bytes-max: []

# Maximum number of writes that are waiting for the Raft log. More are refused with 503
# overloaded. The default is 65536, or 16384 under a memory limit below 1 GiB.
# proposals-max: 65536

# --- Visitors without accounts -----------------------------------------------
# Guests, and callers without a token (docs/using/access.md). Both need user-rules-file.

# The secret of guests' tokens, the same on all nodes. Without it there are no guests.
guest-secret-file: ""

# A second secret, accepted during a rotation (docs/operating/upgrading.md#rotate-credentials).
guest-second-secret-file: ""

# Limits for the visitors at one IP address (IPv6: one /64) on this node; 0 is no limit.
#   address-requests-max  requests per 5 seconds
#   address-streams-max   watches and live queries; each counts once for every 10 groups
#   address-guests-max    new guests per hour
# address-requests-max also limits presence: the guests at one address may cause four times
# that many renewals per second (4000 by default), and at least 60. Further presences get
# a ttl of at least 10s.
address-requests-max: 1000
address-streams-max: 2048
address-guests-max: 600

# The proxies whose X-Forwarded-For names the client, such as [10.0.0.9, 10.1.0.0/16].
# Otherwise all visitors behind a proxy share the limits of its address.
trusted-proxy: []

# How long caches may keep the response to a stale read without a token, in whole seconds.
# 0s forbids it.
public-max-age: 1s

# --- Rate limit of each user -------------------------------------------------
# Applies to named clients with the role user. More calls are refused with 429
# rate_limited. The leader counts for all nodes, so use the same values on each.

# Maximum number of writes and of reads per user-calls-window; 0 is no limit.
user-mutations-max: 20
user-reads-max: 20

# Maximum number of operations in a batch; 0 is no limit.
user-operations-max: 20

# Length of the window, in whole seconds from 1s to 1h.
user-calls-window: 5s

# --- Watches -----------------------------------------------------------------

# Maximum number of watched groups, over all connections. More are refused with 503
# too_many_watchers. A watcher of several groups counts once for each. Live queries have a
# second budget of this size, and count once for each 10 parts.
# If the node requires tokens, users and services each have an additional reserve of 25%
# (docs/internals/shared-resources.md).
max-watchers: 65536

# Maximum number of groups that one named client with the role user can watch on this
# node; 0 is no limit. 2 KiB of watched keys count as one more group. A part of a live
# query counts as a group.
user-watchers-max: 2048

# Let browsers read and update counters over their WebSocket. A proxy cannot filter or
# limit those requests.
socket-requests: false

# Minimum time between responses to a busy watcher; changes in between are sent
# together. After a quiet period, up to ten responses may follow at once.
watch-interval: 20ms

# Number of recent events to keep for watchers that reconnect, and the maximum
# memory for them in bytes. A watcher that needs older events gets the current state.
watch-events-max: 131072
watch-bytes-max: 64MiB

# How long to keep events on disk, such as 72h, so that consumers of the change feed can
# resume after a long pause or a restart. 0s keeps none. Set it on all nodes. If you set
# it, even to 24h, an alert reports events that are deleted earlier.
history: 24h

# Maximum disk space of the history. The oldest events are deleted first. If you set
# history without this setting, it is 10GiB.
history-bytes-max: 512MiB

# --- Continuous backup -------------------------------------------------------
# Use the same values on all nodes; see docs/operating/backup.md#continuous-backup.

# The archive: s3://bucket/prefix, or a directory that all nodes share.
backup-to: ""

# How often new writes are uploaded, and how far back point-in-time recovery can go.
backup-interval: 10s
backup-keep: 168h

# The URL of the S3 service, which is required for a bucket. If the region is empty, the
# node looks it up from the service.
backup-endpoint: ""
backup-region: ""

# Where the bucket name goes in S3 URLs: auto, path or host.
backup-url-style: auto

# The server-side encryption that uploads request, if the bucket's policy requires it:
# AES256, aws:kms or aws:kms:dsse. Append :KEY to the last two to name a KMS key.
# If it is empty, the bucket's default applies.
backup-encryption: ""

# The S3 credentials come from the environment variables AWS_ACCESS_KEY_ID and
# AWS_SECRET_ACCESS_KEY. If these are not set, true lets the node get credentials from
# the cloud's metadata service.
backup-instance-role: false

# --- Failover ----------------------------------------------------------------
# Shorter timeouts replace a failed leader sooner, but a short stall of a machine or
# the network then causes needless elections. Use the same values on all nodes.

# How long a follower waits for a leader before it starts an election, and how long
# a candidate waits for votes before it starts another one. A node doubles the
# election timeout for each term without a leader, up to eight times this value. On
# a slow disk it uses at least eight times the fsync latency.
heartbeat-timeout: 350ms
election-timeout: 350ms

# How long a leader waits for a quorum before it steps down. It must be shorter than
# heartbeat-timeout, so that an old leader steps down before a new one is elected.
leader-lease-timeout: 300ms

# The leader transfers leadership to a healthy voter with a higher priority. Unlike the
# timeouts, the priority differs between nodes: raise it on those near the application.
leader-priority: 0

# A node whose disk is much slower than the others transfers its leadership, and a
# very slow follower fails /readyz. true turns both reactions off for this node. A
# disk that hangs is still detected.
tolerate-slow-disk: false

# How long the leader may wait before it tells followers about the last commit, if no
# new writes arrive.
commit-timeout: 5ms

# How long a disk operation such as fsync may take before the node exits with code 70.
# The others replace a leader whose disk hangs much sooner.
# A node whose CPUs are overloaded waits up to ten times as long.
storage-timeout: 30s

# While a starting node loads its data, it answers /livez and refuses other requests,
# so that clients try another node at once. With false, all requests wait.
refuse-while-loading: true

# How long a node that gets SIGTERM keeps serving while /readyz says that it is not
# ready, so that load balancers send requests to other nodes first.
drain-time: 0s

# How long a clean shutdown may take, including the transfer of leadership.
shutdown-timeout: 10s

# --- Log and snapshots -------------------------------------------------------

# Format of the log on disk: wal (the directory log.wal) or boltdb (the file log.bolt,
# which needs twice as many fsync calls). A log in the other format is converted at
# startup. Without this setting, a node uses the format that its data directory has, or
# wal for a new one. The nodes of a cluster may use different ones.
log-store: ""

# How often to check whether a snapshot is due (the node waits up to twice as long),
# and how many log entries since the last snapshot make one due. After a restart the
# node applies the entries since its last snapshot again.
# Unless you set one of these two or trailing-logs, snapshot-threshold and trailing-logs
# grow with the amount of data, within log-bytes-max.
# snapshot-interval: 10s
# snapshot-threshold: 65536

# Number of log entries to keep after a snapshot. A follower that is further behind
# needs the whole snapshot.
# trailing-logs: 102400

# Take a snapshot after this many bytes of new log entries, and keep at most this much
# log after a snapshot. 0 is no limit.
log-bytes-max: 256MiB

# Refuse writes with 507 disk_full when fewer bytes are free on the disk; 0 is never.
disk-reserve-bytes: 128MiB

# --- Diagnostics -------------------------------------------------------------

# auto (text on a terminal, otherwise JSON), text or json.
log-format: auto

# trace, debug, info, warn, error or off.
log-level: info
