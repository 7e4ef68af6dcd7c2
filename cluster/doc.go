// Package cluster implements one Raft node on top of hashicorp/raft ("the library"). A node
// bootstraps or joins a cluster, tracks the leader, proposes or forwards mutations, and serves
// linearizable reads.
//
// This package has the API, and connects the packages below internal/. Only it knows the whole
// Config. Each package imports only those further down in this list:
//
//	members     bootstrap, join, add, remove, transfer of leadership, cluster level
//	compaction  what shortens the log, which snapshot is sent, and what a full disk refuses
//	status      the exchange with the other members, their addresses, and waiting for a leader
//	lifecycle   whether a node forms a cluster, joins one, waits, serves or stops serving
//	olddata     which nodes are refused, because their data is lost, old or copied
//	transactions  runs programs on the leader, and proposes their effects
//	writes      batches, retries in flight, forwarding, and the only call of raft.Apply
//	reads       whether a read is current
//	message     the bytes of calls between nodes
//	limits      the call limits of users
//	logtime     which time a command gets
//	asynclog    how a leader writes its log while it sends
//	raftnode    the library's node, and what its errors mean
//
// The goroutines of a Node, all of which have ended when Close returns:
//
//	Proposer.Run          checks, stamps and proposes in one order
//	Proposer.Answer       completes the proposals in the same order
//	Log.writeQueue        writes the entries that a leader has queued, until none is left
//	Runner.RunRounds      repeats the transactions that have had a conflict
//	watchLeadership       opens each term in which this node leads
//	exchangePeriodically  asks the other members for their status, and publishes a status.View
//	saveRecords           after each view, saves the identities and the progress of the members
//	Membership.Lead       after each view, records addresses, shrinks, hands over, and raises the level
//	watchForHangs         sends the callers away while only this node's disk hangs
//	DiskSpace.Watch       refuses mutations before the disk is full
//	BoundLogSize          takes a snapshot when the log has grown by many bytes, or is old or corrupt
//	Scrub                 slowly checks the log and the newest snapshot on disk
//	expire                removes what has expired, and advances log time, while this node leads
//	buildRankings         builds the entries of rankings in small steps
//	checkReads            checks once a second whether the node can serve linearizable reads
//	Life.Run              probes other nodes, and saves, publishes and performs what lifecycle decides
//
// The package never calls raft.Barrier, raft.VerifyLeader or raft.Restore. The log entries of
// raft.Barrier and raft.Restore do not reach the state machine, so waiting for their index would
// never end. VerifyLeader accepts acknowledgements that are older than the call; see package reads.
//
// A mutation that may already have been applied is retried only if it has an idempotency key.
package cluster
