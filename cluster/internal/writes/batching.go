package writes

import "time"

// The proposer proposes the next batch when two conditions are met. The batch is large
// enough compared with the batches in flight, or may overlap them. And its batchDelay has ended. See
// docs/decisions/0007-batches.md.

const (
	// BatchSizeMax is the size at which a batch may be proposed regardless of how many proposals
	// are in flight. Raft writes, sends and applies up to this many entries together; the library
	// allows no more. proposalBytesMax bounds their bytes.
	BatchSizeMax = 1024
	// batchesInFlightMax bounds the batches that are proposed and not yet completed.
	batchesInFlightMax = 32

	// delayedSizeMin is the smallest expected size of a batch that is worth a delay. With
	// smaller batches, clients lose more time by waiting than they gain.
	delayedSizeMin = 24
	// delayedSizeMax is the size at which a delay ends early.
	delayedSizeMax = 64
	// delayMax is the longest delay of a batch.
	delayMax = 20 * time.Millisecond

	// A batch of overlapSizeMin may follow the last one after overlapAfter, so that a write to the
	// log stays a small part of its cost.
	overlapSizeMin = 64
	overlapAfter   = 10 * time.Millisecond
	// overlapBatchesMax ends that if the cluster stalls. Only a change that Raft has not received can
	// still be refused definitely.
	overlapBatchesMax = 8
)

// largeEnough reports whether a batch of the given size may be proposed while inFlight proposals
// are in flight. size must be at least inFlight, or twice inFlight once their sum reaches
// delayedSizeMin. So several batches are in flight only if the network or a disk is slow.
func largeEnough(size, inFlight int) bool {
	if size+inFlight >= delayedSizeMin {
		inFlight *= 2
	}
	return size > 0 && size >= min(inFlight, BatchSizeMax)
}

// batchOverlap lets the next batch follow larger ones that are still in flight. Waiting for them would
// cost up to two round trips between distant nodes.
type batchOverlap struct {
	lastProposed time.Time
	due          <-chan time.Time // receives one value, when the next batch has waited long enough
	allowed      bool
}

// await starts the timer once the next batch is worth a write of its own.
func (o *batchOverlap) await(size, batchesInFlight int) {
	if o.due == nil && size >= overlapSizeMin && batchesInFlight < overlapBatchesMax {
		o.due = time.After(overlapAfter - time.Since(o.lastProposed))
	}
}

// batchDelay holds the next batch back briefly, so that clients whose requests were
// just answered can join it.
//
// A sequential client sends its next change as soon as it gets a reply. Without a delay, half of
// these clients would miss the next batch. There would always be two batches of half the size, one
// in flight and one queued.
type batchDelay struct {
	sizeMin int              // size of the batch that ends the delay; 0: no delay
	expired <-chan time.Time // receives a value at the end of the delay; nil: no delay
}

// completedBatch is a batch whose proposals have been answered.
type completedBatch struct {
	size    int
	latency time.Duration // from its first proposal to its last answer
}

// begin starts delaying the next batch, which currently holds size proposals. The delay ends when
// most clients of the completed batch have sent another change. It never exceeds the completed
// batch's latency.
func (d *batchDelay) begin(size int, completed completedBatch) {
	expected := size + completed.size
	if completed.size == 0 || expected < delayedSizeMin {
		return
	}
	d.sizeMin = min(expected-expected/4, delayedSizeMax)
	d.expired = time.After(min(completed.latency, delayMax))
}

func (d *batchDelay) end() { *d = batchDelay{} }

// endsWith reports whether the delay allows a batch of this size: there is no delay, or
// the batch is large enough to end it.
func (d *batchDelay) endsWith(size int) bool { return size >= d.sizeMin }
