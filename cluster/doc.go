// Package cluster implements one Raft node on top of hashicorp/raft ("the library"). A node
// bootstraps or joins a cluster, tracks the leader, proposes or forwards mutations, and serves
// linearizable reads.
//
// A write passes through propose.go (which forwards it to the leader), proposer.go (which
// calls raft.Apply) and fsm.Machine. A read passes through read.go and readindex.go.
//
//	where is a retry recognised?          inflightkeys.go, and fsm/idempotency.go when the
//	                                      first attempt is completed
//	what repeats an attempt?              retry.go
//	what does an error of Raft mean?      outcome.go
//	when is a batch proposed?             batching.go
//	is a read current?                    readindex.go
//	which address does a node have?       members.go
//	what changes the Raft configuration?  reconfigure.go
//	what does a new leader do first?      term.go
//	when does the level rise?             level.go
//	what removes expired counters?        expire.go
//	which time does a command get?        clock.go
//	what shortens the log?                logsize.go, replay.go; sentsnapshots.go delays it
//	which snapshot does a leader send?    usablesnapshots.go; logsize.go replaces a damaged one
//	what refuses a change as state_full?  proposer.go
//	what starts a cluster with old data?  newcluster.go
//	which nodes are refused?              identity.go (lost disk), outdated.go (old or copied data)
//
// The goroutines of a Node, all of which have ended when Close returns:
//
//	proposer.run          the only caller of raft.Apply: checks, stamps and proposes in one order
//	proposer.answer       completes the proposals in the same order
//	watchLeadership       opens each term in which this node leads
//	exchangePeriodically  asks the other members for their status once a second, and acts on it
//	diskSpace.watch       refuses mutations before the disk is full
//	boundLogSize          takes a snapshot when the log has grown by many bytes
//	expire                removes expired counters and undoes expired holds while this node leads
//	checkReads            checks once a second whether the node can serve linearizable reads
//	joiner.run            until the node has joined, or --join names its own cluster
//	bootstrapper.run      until the node has a Raft configuration
//
// The package never calls raft.Barrier, raft.VerifyLeader or raft.Restore. The log entries of
// raft.Barrier and raft.Restore do not reach the state machine, so waiting for their index would
// never end. VerifyLeader accepts acknowledgements that are older than the call; see readindex.go.
//
// A mutation that may already have been applied is retried only if it has an idempotency key.
package cluster
