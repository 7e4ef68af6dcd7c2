// Package checker decides whether the cluster kept its promises in one run. It uses only what
// clients, watchers and nodes have recorded.
//
// A run's folder has the history (package history) and the journals of the nodes (package journal).
// A journal is the committed log as one node applied it:
//
//	history.jsonl
//	journals/<node ID>.jsonl
//
// The outcome of every check is valid, invalid or unknown. The run is valid only if all checks are.
// Unknown is not a pass: a check ran out of time, the run was interrupted, or too little happened.
//
//	journals    all nodes applied the same commands with the same results, without gaps
//	hashes      all nodes had equal state hashes at equal indexes
//	replay      a model that applies the log gets the results that nodes and clients got; every
//	            acknowledged change is in the log, once, and no failed or invented one; nothing
//	            expires late
//	real time   the log order agrees with real time
//	linear      porcupine finds an order for each group without trusting revisions; not for groups whose
//	            counters expire or have holds or contributions
//	bounds      a counter is between the sums of acknowledged and of sent changes
//	tickets     numbers are unique, and later callers get greater ones
//	once        requests with an idempotency key are executed once, and all their replies are equal
//	admitted    a rate limiter with scripts and WATCH admits as many calls as its limit, and no more
//	watch       watchers receive every event once, in order, and all events of a revision together;
//	            copies of all groups with a prefix equal the state
//	consumers   watchers that read the nodes' history get the same, and no gap; their deltas add up
//	            to the counters
//	rankings    every page of a ranking equals the sorted state of the model; at the end, all nodes
//	            return the same pages
//	queries     results are current, of one revision, never go back, and end on the final values
//	archive     states that are restored from the archive equal the model
//	limit       no user made more changes than the call limit allows
//	members     removed members stay removed, and refused removals changed nothing
//	available   without faults, changes are served within 10 seconds, and few are refused
//	nodes       no node ended, panicked, or was admitted when it should not have been; a connected
//	            majority served during faults
//	command     with --exec: the command met a fault, and exited with 0
//	faults      every fault ended and had a proven effect
//	floors      enough requests were sent and served
//	complete    the run was not interrupted, and every node was read at its end
//	harness     the run itself had no problems
//
// The replay takes linear time, so it checks the whole history. The checks linear, bounds, tickets,
// once and admitted are a second opinion. They use the log only to find out which requests with
// unknown outcomes were applied.
package checker
