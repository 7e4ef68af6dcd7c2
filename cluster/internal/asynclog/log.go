// Package asynclog lets a leader write its log while it sends the same entries to the followers
// (Raft thesis, section 10.2.1). See docs/decisions/0012-write-while-sending.md.
//
// The library counts the leader's copy of an entry as soon as StoreLogs returns. Log returns
// earlier than that is true, so three rules keep Raft safe:
//
//   - Only the commands of a leader that cannot commit alone are queued. Every other write first
//     waits for the queue (Log.StoreLogs).
//   - Raft learns that a follower has an entry only after the leader has synced it (Log.WaitSynced).
//     Every majority includes a follower, so a committed entry is never in the queue.
//   - The queue is empty before the term changes (Log.Stable). So a node never votes, follows or
//     installs a snapshot with entries that it could still lose.
package asynclog

import (
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// Log is a raft.LogStore that writes a leader's commands in the background. Raft must also be given
// the result of Stable, and a transport that calls WaitSynced.
type Log struct {
	store          raft.LogStore
	needsFollowers func() bool

	mu sync.Mutex
	// queue has the entries that are not synced yet, with consecutive indexes. One goroutine writes
	// them while it is not empty. The proposer's limits bound its size.
	queue   []*raft.Log
	err     error     // why a background write failed; nothing is written afterwards
	written sync.Cond // signaled after each background write
}

var _ raft.LogStore = (*Log)(nil)

// New returns a log that writes to store. needsFollowers reports whether this node leads a cluster
// of several voters. Raft's main goroutine calls it, so the answer cannot change during a write.
func New(store raft.LogStore, needsFollowers func() bool) *Log {
	l := &Log{store: store, needsFollowers: needsFollowers}
	l.written.L = &l.mu
	return l
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. It queues a leader's commands, and syncs all other entries
// before it returns. A configuration is never queued, because it may leave the leader as the only
// voter. Raft would then commit the whole queue at once.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	isRafts := func(entry *raft.Log) bool { return entry.Type != raft.LogCommand }
	if len(entries) == 0 || slices.ContainsFunc(entries, isRafts) || !l.needsFollowers() {
		if err := l.Flush(); err != nil {
			return err
		}
		return l.store.StoreLogs(entries)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return l.err
	}
	if len(l.queue) == 0 {
		go l.writeQueue()
	}
	l.queue = append(l.queue, entries...)
	return nil
}

var errInterrupted = errors.New("a write to the log was interrupted")

// writeQueue writes until the queue is empty or a write fails. Entries that arrive during one write
// share the next.
func (l *Log) writeQueue() {
	for more := true; more; {
		more = l.writeOnce()
	}
}

func (l *Log) writeOnce() (more bool) {
	l.mu.Lock()
	entries := nextWrite(l.queue)
	l.mu.Unlock()
	err := errInterrupted // a store call may end this goroutine; see storage.Config.Fatal
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.err = err; err == nil {
			l.queue = slices.Delete(l.queue, 0, len(entries))
			more = len(l.queue) > 0
		}
		l.written.Broadcast()
	}()
	err = l.store.StoreLogs(entries)
	return false
}

// writeBytesMax limits one write to what a follower stores at once. A larger write would look like a
// stall of the leader's disk.
const writeBytesMax = 1 << 20

// nextWrite returns the first entries of a queue that fit into one write, and at least one.
func nextWrite(queue []*raft.Log) []*raft.Log {
	size := 0
	for i, entry := range queue {
		size += len(entry.Data)
		if size > writeBytesMax && i > 0 {
			return slices.Clip(queue[:i])
		}
	}
	return slices.Clip(queue)
}

// Flush waits until the entries that are queued now are synced. It fails if a write has failed.
func (l *Log) Flush() error { return l.WaitSynced(math.MaxUint64) }

// WaitSynced is Flush for the entries up to index.
func (l *Log) WaitSynced(index uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	index = min(index, l.lastQueuedLocked())
	for l.err == nil && len(l.queue) > 0 && l.queue[0].Index <= index {
		l.written.Wait()
	}
	return l.err
}

func (l *Log) lastQueuedLocked() uint64 {
	if len(l.queue) == 0 {
		return 0
	}
	return l.queue[len(l.queue)-1].Index
}

// GetLog implements raft.LogStore. An entry leaves the queue only after the store has it.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	l.mu.Lock()
	queued := len(l.queue) > 0 && l.queue[0].Index <= index && index <= l.lastQueuedLocked()
	if queued {
		*entry = *l.queue[index-l.queue[0].Index]
	}
	l.mu.Unlock()
	if queued {
		return nil
	}
	return l.store.GetLog(index, entry)
}

// FirstIndex implements raft.LogStore. The store is not empty while entries are queued: a term
// begins with an entry of Raft's own, and compaction keeps the last entry.
func (l *Log) FirstIndex() (uint64, error) { return l.store.FirstIndex() }

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.Lock()
	last := l.lastQueuedLocked()
	l.mu.Unlock()
	if last > 0 {
		return last, nil
	}
	return l.store.LastIndex()
}

// DeleteRange implements raft.LogStore. Raft chose the range for a log that includes the queue, so
// the queue is written first.
func (l *Log) DeleteRange(minimum, maximum uint64) error {
	if err := l.Flush(); err != nil {
		return err
	}
	return l.store.DeleteRange(minimum, maximum)
}
