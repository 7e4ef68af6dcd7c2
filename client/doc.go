// Package client calls a Tally cluster from Go.
//
// A [Client] needs the address of one node. It finds the other nodes and the leader, and can use
// any of them. If the cluster requires tokens, the roles service and admin can find nodes: with a
// user's token, give the client several addresses.
//
// Concurrent calls share requests, so one client serves many goroutines well. Each call keeps its own
// deadline, retries and error. With a custom Transport, that needs [WithSharing].
//
// It retries failed requests if that is safe. Changes of counters are always safe to
// retry: all attempts have the same idempotency key, so the cluster applies the change once. If no
// answer arrives, the error says whether the change may have been made: [counter.OutcomeUnknown] if
// so, any other error if not.
//
// Errors from nodes are *[counter.Error], and errors.Is matches their codes:
//
//	if errors.Is(err, counter.OutOfBounds) { ... } // for example, sold out
//
// A context without a deadline gets the client's timeout (see [WithTimeout]). Watches last as long
// as their context.
//
// Where to look: attempt.go sends one request to one node. call.go decides about retries and
// when a call ends. turn.go takes each attempt through a queue of internal/flow, and
// share.go sends the requests that calls share. choose.go chooses the cluster and the node from what
// calls and prober.go have found. coalescer.go collects additions into batches.
//
// The package imports no server code. It writes no files and reads no environment variables.
package client
