// Package server assembles one Tally node: storage, state machine, Raft node and HTTP
// server. Open starts them in the order of their dependencies, and Close stops them in
// reverse. "tally serve", "tally demo" and the tests all run this Node.
//
// The package does not read flags, the environment or configuration files; that is left to the
// caller.
package server
