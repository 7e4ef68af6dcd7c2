// Package lifecycle decides whether a node forms a cluster, joins one, waits, serves or stops serving.
// It does no I/O and reads no clock. Its caller, members.Life, repeats these steps:
//
//  1. Probes says which addresses to ask.
//  2. Decide receives the answers, and returns the node's State and its next Action.
//  3. If the state's Record has changed, the caller saves it. Only then does it publish the state, which
//     requests, membership changes, readiness and claims read.
//  4. The caller performs the action, and passes the Outcome to Decide.
//
// An empty node is Forming or Joining, as its settings ask (form.go, join.go and peers.go). A restored node
// is a quorum by itself, so it is Waiting until its old cluster has stopped. A Member of a restored cluster
// then makes a claim to the clusters that it was meant to replace, whose nodes become Replaced (restore.go).
// A node whose settings name another cluster than its own is Misplaced (misplaced.go).
//
// Decide keeps five laws, which the package's search checks on every short sequence of events:
//
//  1. Silence is no evidence. A restored node that has heard an old node waits until that node has come
//     back without its data.
//  2. An address is no evidence. A restored cluster stops only the clusters that its Lineage names.
//  3. Clusters that can reach each other never both acknowledge writes, unless law 2 leaves one alone. One
//     old node that knows of the successor is enough.
//  4. A decision is on disk before the node acts on it.
//  5. A cluster's only member serves no client while its settings name another cluster.
//
// docs/decisions/0002-one-node-bootstraps.md gives the reasons.
package lifecycle
