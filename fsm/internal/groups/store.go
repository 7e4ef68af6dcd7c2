// Package groups keeps the counters of all groups in memory, and in the sections of snapshots. It
// knows no operations.
package groups

import (
	"encoding/binary"
	"hash/maphash"
	"math"
	"strings"

	"github.com/cespare/xxhash/v2"

	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
)

// shardCount is the number of tables that hold the groups. Changes wait while one table grows, or is
// copied for a snapshot. A group has the same shard on every node, so that snapshots are identical.
const shardCount = 1024

// Name is the ID of a group with its hash, which selects the shard and is part of the
// state hash.
type Name struct {
	ID   string
	hash uint64
}

// NameOf hashes an ID.
func NameOf(id string) Name { return Name{ID: id, hash: xxhash.Sum64String(id)} }

func (n Name) shard() int { return int(n.hash % shardCount) }

// Store is a map of all groups. Its exported fields are derived from them, and are only for reading.
// It is not safe for concurrent changes.
type Store struct {
	Count     int    // number of groups
	Hash      uint64 // sum of groupHash over all groups
	KeyCounts keyCounts
	// IDs has the sorted IDs of all groups, for lists. A value says when the last counter of the
	// group expires, so that a list skips a million expired groups without looking at them.
	IDs sorted.Map
	// Deadlines has the ID of each group as text, for the counter that expires first.
	Deadlines sorted.Map

	shards [shardCount]table
	shapes shapes
	bytes  int64 // about how much memory the groups take, without their shapes
	views  []*View
	seed   maphash.Seed // see tagOf
	buffer []byte       // scratch memory of Pack
	packed recordBlock  // the results of Pack, until Put has copied them
}

// NewStore returns a store without groups.
func NewStore() *Store {
	return &Store{IDs: sorted.Map{Options: sorted.Options{Weigh: parseLifetime}}, shapes: shapes{byKeys: map[string]*shape{}}, seed: maphash.MakeSeed()}
}

// Bytes estimates how much memory the groups take.
func (s *Store) Bytes() int64 { return s.bytes + s.shapes.bytes }

// appendLifetime appends a value of Store.IDs: nothing for 0, which means never.
func appendLifetime(dst []byte, lastMs int64) []byte {
	if lastMs == 0 {
		return dst
	}
	return binary.AppendUvarint(dst, uint64(lastMs))
}

func parseLifetime(value []byte) int64 {
	if len(value) == 0 {
		return math.MaxInt64
	}
	lastMs, _ := binary.Uvarint(value)
	return int64(lastMs)
}

// Get returns a group, which may not exist.
func (s *Store) Get(name Name) Group {
	return s.shards[name.shard()].get(tagOf(s.seed, name.ID), name.ID, s.shapes.byNumber)
}

// Pack returns a group with the counters c, which were unpacked from old and changed at revision.
// The caller must Put it before it packs another.
func (s *Store) Pack(name Name, old Group, c *Cells, revision uint64) Group {
	if c.Count == 0 {
		return Group{}
	}
	g := Group{shape: old.shape}
	if g.shape == nil || c.shapeChanged {
		var expiring uint32
		s.buffer, expiring = c.appendKeys(s.buffer[:0])
		g.shape = s.shapes.intern(s.buffer, c.Count, expiring)
	}
	s.buffer = c.appendPacked(wire.AppendText(s.buffer[:0], name.ID), revision)
	g.record = s.packed.add(s.buffer)
	return g
}

// recordBlock makes strings of many short-lived records with one allocation.
type recordBlock struct{ text strings.Builder }

const recordBlockBytes = 4 << 10

func (b *recordBlock) add(record []byte) string {
	if b.text.Len()+len(record) > b.text.Cap() {
		b.text.Reset()
		b.text.Grow(recordBlockBytes)
	}
	start := b.text.Len()
	b.text.Write(record)
	return b.text.String()[start:]
}

// Put replaces a group, or removes it if g does not exist. It keeps the derived shapes, hash, size
// and indexes up to date. old is the result of Get.
func (s *Store) Put(name Name, old, g Group) {
	// Acquire before releasing: old and new shape may be the same.
	if g.Exists() {
		s.shapes.acquire(g.shape)
	}
	if old.Exists() {
		s.shapes.release(old.shape)
	}
	s.Hash += groupHash(name, g) - groupHash(name, old)
	s.bytes += groupBytes(g) - groupBytes(old)
	for _, v := range s.views {
		v.keep(name, old, g)
	}
	s.putInShard(name, g)
	if old.Exists() != g.Exists() || old.expires() || g.expires() {
		s.index(name.ID, old, g)
		s.KeyCounts.count(name.ID, old, -1)
		s.KeyCounts.count(name.ID, g, 1)
	}
}

// index updates the sorted IDs and the deadlines after a change of a group.
func (s *Store) index(id string, old, g Group) {
	var b [192]byte // has room for most keys
	oldFirstMs, oldLastMs := old.Expiries()
	firstMs, lastMs := g.Expiries()
	switch key := append(b[:0], id...); {
	case !g.Exists():
		s.IDs.Delete(key)
	case !old.Exists() || lastMs != oldLastMs:
		s.IDs.Put(key, appendLifetime(key[len(key):], lastMs))
	}
	sorted.MoveDeadline(&s.Deadlines, wire.AppendText(b[:0], id), oldFirstMs, firstMs)
}

// putInShard stores g, or removes the group if g does not exist.
func (s *Store) putInShard(name Name, g Group) {
	sh, tag := &s.shards[name.shard()], tagOf(s.seed, name.ID)
	s.Count -= sh.count
	if g.Exists() {
		sh.put(tag, g)
	} else {
		sh.delete(tag, name.ID)
	}
	s.Count += sh.count
	sh.trim()
}

// load adds groups of a snapshot that belong to one shard. It changes only that shard.
func (s *Store) load(shard int, groups []Group) {
	bytes := 0
	for _, g := range groups {
		bytes += len(g.record)
	}
	sh := &s.shards[shard]
	sh.reserve(len(groups), bytes)
	for _, g := range groups {
		sh.put(tagOf(s.seed, g.ID()), g)
	}
}

// All yields every group, in an order that differs between nodes. The caller may replace groups
// meanwhile.
func (s *Store) All(yield func(Group) bool) { s.Part(0, 1, yield) }

// Part is like All for one of several parts of the groups.
func (s *Store) Part(number, parts int, yield func(Group) bool) {
	var groups []Group
	for i := number; i < shardCount; i += parts {
		groups = s.shards[i].appendAll(groups[:0], s.shapes.byNumber)
		for _, g := range groups {
			if !yield(g) {
				return
			}
		}
	}
}
