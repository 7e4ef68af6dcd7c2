package storage

import (
	"sync"

	"github.com/hashicorp/raft"
)

const (
	// logCacheEntriesMax limits the number of entries in memory. Entries are read again when
	// they are sent to followers and when they are applied. The limit must be several times
	// the number of entries that the leader sends at once.
	logCacheEntriesMax = 4096
	// A new ring has room for logCacheEntriesMax / logCacheStart entries. Its size doubles
	// when it is full.
	logCacheStart = 64
	// logCacheBytesMax limits the total size of the cached entries, because one entry can be as
	// large as a megabyte. A cache miss costs only a few microseconds.
	logCacheBytesMax = 8 << 20
)

// logCache keeps the newest entries of a log in memory. Unlike raft.LogCache, it limits their total
// size and stores copies. On the leader, each entry is embedded in a future, so a pointer to the
// entry would keep the future's result in memory.
type logCache struct {
	inner      raft.LogStore
	entriesMax int
	bytesMax   int

	mu     sync.RWMutex
	ring   []raft.Log // the entry with index i is at i modulo the length
	oldest uint64     // index of the first cached entry
	next   uint64     // index after the last cached entry
	bytes  int        // total data size of the cached entries
}

var _ raft.LogStore = (*logCache)(nil)

func newLogCache(inner raft.LogStore, entriesMax, bytesMax int) *logCache {
	return &logCache{inner: inner, entriesMax: entriesMax, bytesMax: bytesMax, ring: make([]raft.Log, max(1, entriesMax/logCacheStart))}
}

func (c *logCache) at(index uint64) *raft.Log { return &c.ring[index%uint64(len(c.ring))] }

func dataBytes(entry *raft.Log) int { return len(entry.Data) + len(entry.Extensions) }

// FirstIndex implements raft.LogStore.
func (c *logCache) FirstIndex() (uint64, error) { return c.inner.FirstIndex() }

// LastIndex implements raft.LogStore.
func (c *logCache) LastIndex() (uint64, error) { return c.inner.LastIndex() }

// GetLog implements raft.LogStore.
func (c *logCache) GetLog(index uint64, entry *raft.Log) error {
	c.mu.RLock()
	cached := c.oldest <= index && index < c.next
	if cached {
		*entry = *c.at(index)
	}
	c.mu.RUnlock()
	if cached {
		return nil
	}
	return c.inner.GetLog(index, entry)
}

// StoreLog implements raft.LogStore.
func (c *logCache) StoreLog(entry *raft.Log) error { return c.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. It caches entries once they are stored.
func (c *logCache) StoreLogs(entries []*raft.Log) error {
	if err := c.inner.StoreLogs(entries); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, entry := range entries {
		if entry.Index != c.next {
			c.clearLocked()
			c.oldest = entry.Index
		}
		if c.next-c.oldest == uint64(len(c.ring)) {
			c.makeRoomLocked()
		}
		*c.at(entry.Index) = *entry
		c.next = entry.Index + 1
		c.bytes += dataBytes(entry)
	}
	for c.bytes > c.bytesMax {
		c.dropOldestLocked()
	}
	return nil
}

// DeleteRange implements raft.LogStore. It clears the cache if any of the entries are cached.
// Usually none are, because a compaction deletes old entries.
func (c *logCache) DeleteRange(minimum, maximum uint64) error {
	c.mu.Lock()
	if minimum < c.next && c.oldest <= maximum {
		c.clearLocked()
	}
	c.mu.Unlock()
	return c.inner.DeleteRange(minimum, maximum)
}

// makeRoomLocked makes room for one entry in a full ring.
func (c *logCache) makeRoomLocked() {
	if len(c.ring) == c.entriesMax {
		c.dropOldestLocked()
		return
	}
	old := c.ring
	c.ring = make([]raft.Log, min(2*len(old), c.entriesMax))
	for index := c.oldest; index < c.next; index++ {
		*c.at(index) = old[index%uint64(len(old))]
	}
}

func (c *logCache) dropOldestLocked() {
	entry := c.at(c.oldest)
	c.bytes -= dataBytes(entry)
	*entry = raft.Log{}
	c.oldest++
}

func (c *logCache) clearLocked() {
	for c.oldest < c.next {
		c.dropOldestLocked()
	}
	c.oldest, c.next = 0, 0
}
