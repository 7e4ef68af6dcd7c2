// Package timeline computes the past of a group from the history, when a caller asks for it.
//
// A timeline only reads. It is exactly what a consumer of the change feed would compute, or an error
// if events are missing. It has no replicated state, and adds no work to a write.
//
// # Folds
//
// A fold receives the events of one group in order, and keeps a point for each counter and step in
// which something has happened. A counter's value at the start of the range follows from its first
// event after that, even if that event comes after the range. A counter without any event has had
// its current value all the time.
//
// # Scans
//
// The history is ordered by revision, so a fold needs a scan over the events of all groups. Each
// waiting request has a position in the history. One goroutine, which exists only while there are
// requests, reads a few blocks at a time, and passes them to every request whose position is in them.
//
// The goroutine usually reads for the request that is furthest behind. That request catches up with
// the others, and from then on they share one scan. Every fourth read is for the request that is
// closest to its end, so that a short range does not wait for a long one.
//
// While the node applies writes, the goroutine pauses between reads, and uses at most a quarter of
// one CPU. If it panics, its requests fail, and the node is not affected.
package timeline
