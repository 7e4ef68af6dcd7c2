// Package state contains the logic about counters that the state machine shares with other packages:
// arithmetic, queries, the drafts of transactions and memory quotas. None of it does I/O.
//
// These packages may import counter and the subjects monitoring and encoding.
package state
