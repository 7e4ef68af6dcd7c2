// Package fsm is the deterministic state machine of Tally: the encoding of commands in the
// Raft log, the state that they build, and its snapshots.
//
// Nodes that have applied the same log have identical state. So the state depends on nothing but
// the log: no clock, no randomness, no configuration, no map order. Time and caller
// are part of each command. The greatest time in any applied command is called log time. A refusal
// is an ordinary result, identical on every node. A node that cannot decode a command stops,
// because skipping the command would make its state diverge.
//
// The files, starting with those closest to the log:
//
//	command.go      commands and their encoding
//	level.go        which formats and rules the cluster uses
//	machine.go      what Raft calls: applying, snapshots, locks
//	prepare.go      the work on a command that precedes applying it
//	read.go         what the node calls: reads, and Lookup, which recognises retries
//	query.go        reads of several groups and rankings at one revision
//	state.go        the state and the effects of each command
//	mutation.go     the effects of a mutation, all or nothing
//	families.go     which of the following files has the code for each kind of operation
//	op_counters.go  set, increase, decrease, delete: applied, stored for retries, and refused
//	op_holds.go     the same for holds; op_contributions.go for contributions
//	confirmed.go    the IDs of confirmed holds, which are refused for a while
//	laws.go         what holds and contributions forbid; sums.go adds them up
//	op_once.go      the same for once; ids.go stores its IDs
//	op_require.go   the same for conditions
//	decision.go     the premises of a transaction, and its reply
//	internal/groups the counters of all groups, in memory and in snapshots
//	idempotency.go  the table of completed requests, and which of them are evicted
//	spent.go        idempotency keys that have no result in that table, but must be refused
//	limits.go       the limits of that table; limits_jepsen.go has smaller ones for tests
//	ledger.go       shares of counters, which can be undone; readshares.go reads them
//	quotas.go       the totals of memory quotas; ledgercharges.go and idscharges.go charge for more
//	usage.go        the memory of the groups under a prefix
//	deadlines.go    when the next counter or share expires, and what happens then
//	overdue.go      how mutations avoid shares that have expired and are not undone yet
//	rankings.go     rankings of groups
//	ranks.go        the order and the pages of those, and of contributors
//	fingerprint.go  what makes two requests equal
//	replay.go       the stored results of completed requests
//	internal/sorted the ordered map for all of these except the groups
//	epoch.go        the epochs that cursors name
//	member.go       which node may use which ID
//	hash.go         the hash of the whole state
//	checkpoint.go   earlier hashes, to compare nodes
//	snapshot.go     writing snapshots
//	restore.go      reading and verifying them, with restoreshares.go
//	frozen.go       what an archive needs: a state with its index, and the time of an entry
//	newcluster.go   the state of a new cluster that begins with an old one
//	resettime.go    setting log time back for a restore
//	waiters.go      callers that wait until an index is applied
//	wire.go         what the encodings share
//	metrics.go      Prometheus metrics
package fsm
