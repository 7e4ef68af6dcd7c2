// Package rafttransport carries Raft's messages between nodes, over package peer. It is
// the raft.Transport that hashicorp/raft runs on.
//
//	AppendEntries, heartbeats included    sender.go or pipeline.go -> encoding.go -> receiver.go
//	votes, transfers, snapshots           raft.NetworkTransport (library.go)
//
// follower.go has the state that is kept for each other node.
//
// Every request is checked before it reaches Raft (check.go). The library does not validate
// requests, and a malformed request could crash the process.
//
// workarounds.go explains most workarounds for bugs in the library's transport, replication and
// elections. pipeline.go, library.go and slowdisk.go have the others.
package rafttransport
