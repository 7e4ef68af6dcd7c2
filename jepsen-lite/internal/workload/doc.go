// Package workload sends requests to a running cluster and records each of them with its outcome.
//
// A workload is one kind of traffic, in a file of its own:
//
//	register     set, conditional set, delete and read of one counter
//	counter      increase, decrease and read of one counter
//	ticket       increase by one: every caller gets a unique number
//	retry        sends each change one to four times through several nodes, with one idempotency key;
//	             sometimes two users send the same key
//	several      several counters of a group at once
//	batch        transfers between groups
//	watch        changes of a few groups, and watchers of them in every form; consumers; every
//	             second stream resumes with Last-Event-ID
//	limit        users who exceed the call limit
//	edges        values near the limits of int64, and groups that are full
//	bounded      changes with "min", "max" and "clamp"
//	expiring     counters with an expiry, and quotas
//	held         holds that are renewed, changed, confirmed and released, or expire
//	contributed  contributions beside plain changes of their counters, and rankings
//	redis        increases, transactions and reads of Redis; rate limiters with scripts and WATCH
//	query        changes of two groups, and queries of them as requests, streams and long polls
//	delivered    batches with once: repeated IDs, refused batches, deleted groups, evicted keys
//	bulk         independent changes in one request; retries alone and in other bulks
//
// Every client uses one node, even while that node is cut off or dead, because such a node could
// return old values. Only watchers, viewers, and repeated requests with an idempotency key change
// nodes.
// Clients use plain HTTP, or go-redis without retries. They never repeat a change, and prevent
// net/http from repeating one. net/http may repeat a read if its connection was closed. Such a
// repetition is always between the invocation and the reply.
//
// A group is replaced by a new one after some requests. So each has a short history, for which
// linearizability can be checked. A group is named after its workload and a number. Groups that are
// changed together differ only after the dot. The watch workload keeps its groups.
package workload
