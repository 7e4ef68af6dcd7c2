package groups

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"tally/counter"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
)

// Loader loads the sections of groups on all processors. A section has only a few shards, so
// they rarely wait for each other. The resulting state does not depend on their order.
type Loader struct {
	Store    *Store // must be empty
	Revision uint64 // the applied index of the snapshot

	workers  errgroup.Group
	sections []*groupSection

	shardLocks [shardCount]sync.Mutex
	shapesLock sync.Mutex
}

type reader = wire.Reader[string]

// groupSection is what one section adds to the store, apart from the groups in their shards.
type groupSection struct {
	first, last Name
	count       int
	hash        uint64
	bytes       int64
	keyCounts   keyCounts
	ids         []sorted.Map // one for each shard, within which the snapshot sorts them
	deadlines   sorted.Map
	err         error
}

// Start loads a section in the background. malformed adds to an error where the section is.
func (l *Loader) Start(content string, malformed func(error) error) {
	if l.sections == nil {
		l.workers.SetLimit(runtime.GOMAXPROCS(0))
	}
	section := new(groupSection)
	l.sections = append(l.sections, section)
	l.workers.Go(func() error {
		r := &reader{Data: content}
		l.load(r, section)
		section.err = malformed(r.End())
		return nil
	})
}

// Finish waits for all sections, and completes the store. It returns the first error in the snapshot.
func (l *Loader) Finish() error {
	_ = l.workers.Wait() // the errors are in the sections
	if len(l.sections) == 0 {
		return nil
	}
	s, sections := l.Store, l.sections
	l.sections = nil
	var ids, deadlines []sorted.Map
	var last Name
	for _, section := range sections {
		switch {
		case section.err != nil:
			return section.err
		case section.count == 0:
			continue
		case !last.less(section.first):
			return fmt.Errorf("group %q is out of order", section.first.ID)
		}
		last = section.last
		s.Count += section.count
		s.Hash += section.hash
		s.bytes += section.bytes
		s.KeyCounts.add(&section.keyCounts)
		ids, deadlines = append(ids, section.ids...), append(deadlines, section.deadlines)
	}
	s.IDs = sorted.Merge(s.IDs.Options, ids, runtime.GOMAXPROCS(0))
	s.Deadlines = sorted.Merge(s.Deadlines.Options, deadlines, runtime.GOMAXPROCS(0))
	return nil
}

// less reports whether a sorts before b in a snapshot. The zero groupName sorts first.
func (a Name) less(b Name) bool {
	if a.ID == "" || a.shard() != b.shard() {
		return a.ID == "" || a.shard() < b.shard()
	}
	return a.ID < b.ID
}

func (l *Loader) load(r *reader, section *groupSection) {
	var (
		shapes     []*shape // the lists of keys of this section, to which groups refer by number
		references []int    // to each of them, without the one that l.shape has counted
		deadlines  sorted.Sorter
		id, value  []byte
		buffer     [1 << 10]byte
		ids        = sorted.NewBuilder(l.Store.IDs.Options)
		records    recordBlock
		pending    []Group // of the shard of section.last
	)
	endShard := func() {
		if len(pending) == 0 {
			return
		}
		shard := section.last.shard()
		l.shardLocks[shard].Lock()
		l.Store.load(shard, pending)
		l.shardLocks[shard].Unlock()
		section.ids = append(section.ids, ids.Map())
		pending = pending[:0]
	}
	for r.Err == nil && r.Remaining() > 0 {
		name := NameOf(r.Text())
		number := r.Uvarint()
		switch {
		case r.Err != nil:
		case name.ID == "":
			r.Failf("a group ID is empty")
		case !section.last.less(name):
			r.Failf("group %q is out of order", name.ID)
		case number > uint64(len(shapes)):
			r.Failf("group %q has the keys of list %d of %d", name.ID, number, len(shapes))
		case number == 0:
			shapes, references = append(shapes, l.shape(r)), append(references, -1)
			number = uint64(len(shapes))
		}
		if r.Err != nil {
			return
		}
		g, start := Group{shape: shapes[number-1]}, r.At
		if skipPacked(r, g.shape, l.Revision); r.Err != nil {
			r.Err = fmt.Errorf("group %q: %w", name.ID, r.Err)
			return
		}
		g.record = records.add(append(wire.AppendText(buffer[:0], name.ID), r.Data[start:r.At]...))
		if name.shard() != section.last.shard() {
			endShard()
		}
		pending = append(pending, g)
		references[number-1]++
		if section.count++; section.count == 1 {
			section.first = name
		}
		section.last = name
		section.hash += groupHash(name, g)
		section.bytes += groupBytes(g)
		section.keyCounts.count(name.ID, g, 1)
		firstMs, lastMs := g.Expiries()
		id, value = append(id[:0], name.ID...), appendLifetime(value[:0], lastMs)
		ids.Add(id, value)
		if firstMs != 0 {
			deadlines.Add(wire.AppendText(sorted.AppendTime(buffer[:0], firstMs), id))
		}
	}
	endShard()
	// These IDs would keep the section's content in memory.
	section.first.ID, section.last.ID = strings.Clone(section.first.ID), strings.Clone(section.last.ID)
	section.deadlines = deadlines.Map(1)
	l.shapesLock.Lock()
	defer l.shapesLock.Unlock()
	for i, sh := range shapes {
		sh.references += references[i]
	}
}

// shape reads a list of keys, and counts one reference to it.
func (l *Loader) shape(r *reader) *shape {
	count := r.Count(1)
	if r.Err == nil && (count == 0 || count > counter.GroupCountersMax) {
		r.Failf("a group of %d counters", count)
	}
	start, last := r.At, ""
	for range count {
		key := r.Text()
		if r.Err != nil {
			return nil
		}
		if key <= last {
			r.Failf("key %q is out of order", key)
			return nil
		}
		last = key
	}
	var expiring uint64
	if r.Remaining() > 0 && r.Data[r.At] == 0 {
		r.At++
		if expiring = r.Uvarint(); r.Err == nil && (expiring == 0 || expiring >= 1<<count) {
			r.Failf("the counters %#x of %d expire", expiring, count)
		}
	}
	l.shapesLock.Lock()
	defer l.shapesLock.Unlock()
	sh := l.Store.shapes.intern([]byte(r.Data[start:r.At]), count, uint32(expiring))
	l.Store.shapes.acquire(sh)
	return sh
}

// skipPacked skips the packed counters of a group and checks their revisions.
func skipPacked(r *reader, shape *shape, appliedIndex uint64) {
	modRevision := r.Uvarint()
	if r.Err == nil && (modRevision == 0 || modRevision > appliedIndex) {
		r.Failf("modRevision %d, and the applied index is %d", modRevision, appliedIndex)
	}
	for i := range shape.count {
		r.Varint()
		if delta := r.Uvarint(); r.Err == nil && delta >= modRevision {
			r.Failf("a counter changed %d revisions before %d", delta, modRevision)
		}
		if !shape.expires(i) {
			continue
		}
		if expiresMs := r.Uvarint(); r.Err == nil && (expiresMs == 0 || expiresMs > math.MaxInt64) {
			r.Failf("a counter expires at %d", expiresMs)
		}
	}
}
