package groups

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync"
)

// View gives all groups as they were at one revision, one shard after the other. It reads the live
// shards, and keeps only the groups that change before their shard is read. Copying a shard at its
// first change would be simpler, but one batch can change every shard.
type View struct {
	live     *Store
	lock     sync.Locker // excludes changes of live
	revision uint64
	Count    int // number of groups

	next    int                 // the first shard that was not read
	changed [shardCount][]Group // the groups of the view that are no longer in the live shards
}

// Freeze returns all groups as they are now, at revision. Call Thaw exactly once afterwards.
func (s *Store) Freeze(revision uint64, lock sync.Locker) *View {
	v := &View{live: s, lock: lock, revision: revision, Count: s.Count}
	s.views = append(s.views, v)
	return v
}

// Thaw releases a view.
func (s *Store) Thaw(v *View) {
	s.views = slices.DeleteFunc(s.views, func(other *View) bool { return other == v })
}

// keep is called when g replaces old.
func (v *View) keep(name Name, old, g Group) {
	if name.shard() < v.next {
		return
	}
	changed := &v.changed[name.shard()]
	if v.isOld(old) {
		old.record = strings.Clone(old.record)
		*changed = append(*changed, old)
	}
	if !v.isOld(g) {
		return
	}
	// This is a rollback. It undoes the latest change, so the search is short.
	for i, kept := range slices.Backward(*changed) {
		if kept.ID() == name.ID {
			*changed = slices.Delete(*changed, i, i+1)
			return
		}
	}
}

// isOld reports whether g is as it was at the view's revision. Every change, also an expiry, gives a
// group a newer revision. A rollback restores the same group.
func (v *View) isOld(g Group) bool { return g.Exists() && g.ModRevision() <= v.revision }

// readShard returns the groups of the next shard, in any order. It uses the memory of buffer.
func (v *View) readShard(buffer []Group) []Group {
	v.lock.Lock()
	groups, changed := v.live.shards[v.next].appendAll(buffer[:0], v.live.shapes.byNumber), v.changed[v.next]
	v.changed[v.next] = nil
	v.next++
	v.lock.Unlock()

	groups = slices.DeleteFunc(groups, func(g Group) bool { return !v.isOld(g) })
	return append(groups, changed...)
}

// Write passes the groups to section in parts of about sectionBytes, sorted by shard and ID. A view
// can be written only once.
func (v *View) Write(sectionBytes int, section func(content []byte) error) error {
	if v.next > 0 {
		return errors.New("it was written before")
	}
	var (
		content []byte
		lists   = make(map[*shape]uint64) // key lists of this section, numbered from 1
		groups  []Group
		byID    sorter
	)
	for range shardCount {
		groups = v.readShard(groups)
		for _, i := range byID.sort(groups) {
			if content = appendGroup(content, groups[i], lists); len(content) < sectionBytes {
				continue
			}
			if err := section(content); err != nil {
				return err
			}
			content = content[:0]
			clear(lists)
		}
	}
	if len(content) == 0 {
		return nil
	}
	return section(content)
}

func appendGroup(dst []byte, g Group, lists map[*shape]uint64) []byte {
	countersAt := g.countersAt()
	dst = append(dst, g.record[:countersAt]...) // the ID as text
	if number, given := lists[g.shape]; given {
		dst = binary.AppendUvarint(dst, number)
	} else {
		lists[g.shape] = uint64(len(lists) + 1)
		dst = append(dst, 0)
		dst = binary.AppendUvarint(dst, uint64(g.shape.count))
		dst = append(dst, g.shape.keys...)
	}
	return append(dst, g.record[countersAt:]...)
}
