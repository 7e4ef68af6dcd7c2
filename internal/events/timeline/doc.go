// Package timeline computes the past of a group from the history, when a caller asks for it.
//
// A timeline only reads. It is exactly what a consumer of the change feed would compute, or an error
// if events are missing. It has no replicated state, and adds no work to a write. Points in the state
// machine would triple that work, and a bug in them could stop every node.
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
// The goroutine works in sweeps. A sweep is for the requests that wait when it begins, or that arrive
// just after that. It always reads for the one that is furthest behind, which therefore catches up with
// the others. A later request shares the sweep if that has yet to pass its position, and otherwise waits
// for the next sweep. So no request waits for more than two, however many arrive. Every fourth read is
// for the request that is closest to its end, so that a short range does not wait for a long one.
//
// While the node applies writes, the goroutine pauses between blocks, and requests pause before they
// build their responses. Together they use a quarter of one CPU, or half if a request is in danger of
// timing out. If the goroutine panics, only its requests fail.
package timeline
