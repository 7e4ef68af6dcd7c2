// Package archive keeps a continuous backup of a cluster in a directory or a bucket, and reads it.
//
// An archive has one folder for each series: one history of one cluster. A series has base backups,
// and the committed log entries between them. object.go draws their names and bytes.
//
// Writing:
//
//	writer.go     the Writer of a node, which works while the node leads
//	attach.go     which series a leader continues, and when it begins a new one
//	claim.go      the files that keep a copy of a cluster out of its series; hold.go answers them
//	collect.go    reads the log into compressed chunks, before Raft deletes it
//	upload.go     uploads the chunks in order, and the bases beside them
//	inventory.go  what the leader believes the series to have
//	verify.go     compares that with the store, and reads objects back
//	prune.go      deletes what is older than the retention
//	progress.go   the status on every node; record.go keeps it across a restart
//	guard.go      keeps empty nodes from beginning a cluster beside an archive
//
// Reading:
//
//	series.go     the objects of a series; chain.go says what their names promise to restore
//	retrying.go   repeats and resumes downloads
//	replay.go     loads a base, applies entries, and verifies state hashes
//	restore.go    the state at a time or a revision, which until.go selects
//	check.go      replays everything
//
// No lock and no conditional write is needed. Committed entries are equal on all nodes, and a name
// includes a hash of its last entry. So two leaders may upload overlapping ranges.
package archive
