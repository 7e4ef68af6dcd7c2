// Package lifecycle decides whether a node forms a cluster, joins one, serves or stops serving. It does no
// I/O and reads no clock. Its caller, members.Life, repeats these steps:
//
//  1. Probes says which addresses to ask.
//  2. Decide receives each answer, and returns the node's State and its next Action.
//  3. If the state's Record has changed, the caller saves it. Only then does it publish the state, which
//     requests, membership changes, readiness and claims read.
//  4. The caller performs the action, and passes the Outcome to Decide.
//
// An empty node is Forming or Joining, as its settings ask (form.go, join.go and peers.go). A node with
// data is a Member, and these laws decide what other clusters mean for it:
//
//	A cluster that has served stops only if an operator has declared it replaced. It then stays
//	stopped until an operator acts.
//
//	--replace=ID,... replaces exactly those clusters. The command never adds an ID, and each command
//	that a message offers would be accepted.
//
//	Of two clusters that were declared to replace the same one, the later replaces the earlier.
//
// Purpose.Resolve turns the flags of a restore or a recovery into the set of clusters that the new one
// replaces (purpose.go). Nothing is added to that set later. A node that meets another cluster tells it the
// set and its last log index. It is Stopped if it finds itself in the other's set, or if the sets overlap and
// its index is the lower one (restore.go). Addresses and silence prove nothing, so they can only keep a node
// from starting, or cause a report (settings.go).
//
// The package's search checks the laws on every short sequence of an operator's steps and of faults.
// docs/decisions/0002-one-node-bootstraps.md gives the reasons.
package lifecycle
