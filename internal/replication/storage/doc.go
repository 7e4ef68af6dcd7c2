// Package storage stores what Raft needs on disk. If the disk fails or hangs, the package stops the
// node. Raft itself continues after most storage errors, so a leader with a failed disk would
// otherwise stay leader.
//
// Open opens a data directory:
//
//	LOCK          locked with flock(2) while the directory is in use
//	node.json     which node the directory belongs to; see Identity
//	log.wal/      the Raft log, as a directory of segments; or log.bolt; see LogStore
//	stable.bolt   term and vote, in a file of their own, so that a vote does not
//	              wait for a transaction of the log
//	snapshots/    the newest two snapshots
//	history/      old events, if the node keeps them; see Files
//
// Assemble is like Open, but uses stores provided by a test. Both functions wrap the stores in
// these layers, outermost first:
//
//	logCache        the newest entries in memory
//	logStore        verifies entries, deletes old ones in chunks, records metrics
//	guard           stops the node after a failure or a time-out
//	voteStore       writes the term and the candidate of a vote at once
//
// Create and Replace write a whole data directory, all or nothing. So does Convert, for a directory
// of the old format.
//
// Store.Machine also wraps the state machine, so that the log is consistent with each snapshot
// that is restored.
//
// Corruption that a snapshot covers, or that the state in memory can replace, is repaired: see
// walcorrupt.go, repair.go and Store.Scrub. Replace reads what is left after other corruption.
//
// After the first failure, all further store calls fail. Retrying is unsafe: after a failed fsync,
// the kernel may report success for pages that never reached the disk. See Config.Fatal.
//
// The package starts the watchdog, a timer that syncs the mark of log.wal, and a goroutine that
// lists each new segment. Store.Close waits for all of them. The package never retries a write and
// never interprets the data in log entries. Config.Verify may do that.
package storage
