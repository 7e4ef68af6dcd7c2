// Package history keeps old events on disk, for watchers of a prefix.
//
// # Types
//
// A mark is a place in the log: a revision and its log time. A block has all events between two
// marks, a few hundred. A segment is a sequence of blocks, in memory or in one immutable file. The
// history is a list of segments, which may overlap. A range that no segment covers is a gap.
//
// Events and marks follow from the log, so they are equal on all nodes. Blocks and segments begin
// at other marks on each node, but any node's file can fill a gap of another.
//
// # Path of the data
//
//	Publish -> tail -> unwritten segments -> files <- files of other members
//	            apply goroutine   |   writer   |   fetcher
//
// Publish packs events into the tail, the newest segment. It never waits for the disk. The tail is
// sealed when it is full or old, and by Sync. The writer compresses sealed segments, writes each as
// a file, and deletes the oldest. The fetcher fills gaps. A corrupt file is replaced by
// its intact blocks, which leaves a gap.
//
// Sync is called before a snapshot becomes durable. So the events of a tail that a crash loses are
// still in the log, and Publish gets them again.
//
// Readers have no state and use no goroutine. Read finds one block, in memory or in a file. At a
// gap it gets the block from another member, or learns that the events are lost. Remote does only
// that, for a node without a history.
package history
