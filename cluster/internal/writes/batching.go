package writes

import "time"

// The proposer proposes the next batch when two conditions are met: batchPace allows it, and its
// batchDelay has ended. See docs/decisions/0007-batches.md.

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

	// batchesPerCommit is how many batches are spread over the time that a commit takes.
	batchesPerCommit = 8
	// spacingMin is the least time between two of them, so that writes to the log stay few.
	spacingMin = 10 * time.Millisecond
	// pacedBatchesMax ends the overlap if the cluster stalls. Only a change that Raft has not
	// received can still be refused definitely.
	pacedBatchesMax = 12
)

// largeEnough reports whether a batch of the given size may be proposed while inFlight proposals
// are in flight. size must be at least inFlight, or twice inFlight once their sum reaches
// delayedSizeMin. So a few callers need not take turns, and many get large batches.
func largeEnough(size, inFlight int) bool {
	if size+inFlight >= delayedSizeMin {
		inFlight *= 2
	}
	return size > 0 && size >= min(inFlight, BatchSizeMax)
}

// batchPace decides when a batch may follow those in flight. Nearby, they complete first. Between
// distant nodes, waiting for them would cost up to another round trip.
type batchPace struct {
	batches, proposals int // in flight
	lastProposed       time.Time
	latency            time.Duration // of the last completed batch
}

func (p *batchPace) proposed(size int) {
	p.proposals += size
	p.batches++
	p.lastProposed = time.Now()
}

func (p *batchPace) completed(batch completedBatch) {
	p.proposals -= batch.size
	p.batches--
	p.latency = batch.latency
}

// wait returns how long a batch of this size must still wait. ok is false if time does not help,
// because the batch must grow, or another one must complete.
func (p *batchPace) wait(size int) (remaining time.Duration, ok bool) {
	switch {
	case size == 0 || p.batches >= batchesInFlightMax:
		return 0, false
	case largeEnough(size, p.proposals):
		return 0, true
	case p.batches >= pacedBatchesMax:
		return 0, false
	}
	spacing := max(spacingMin, p.latency/batchesPerCommit)
	return max(0, spacing-time.Since(p.lastProposed)), true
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
