package history

import (
	"errors"
	"slices"

	"tally/counter"
	"tally/internal/events/packed"
)

// linker is a storage.Files that can give a file a second name.
type linker interface {
	Link(name, other string) error
}

// HandOver makes the history that of a recovered cluster. That has the state at the revision last,
// and its log continues after start. Call it instead of Start, after the survivor's log is published.
//
// The files get second names, and keep their old ones. So the history is complete for both clusters,
// whenever the recovery is interrupted. The next Open deletes the names that it does not need.
func (h *History) HandOver(clusterID string, last, start uint64) error {
	defer h.decoder.Close()
	end := mark{last, uint64(h.config.LogTimeMs())}
	h.mu.Lock()
	h.beginTail(h.tail.to)
	segments := slices.Clone(h.segments)
	h.mu.Unlock()
	// A segment without events says that nothing is missing between the two logs.
	begin := mark{start, end[timeMs]}
	errs := []error{h.copyAs(&segment{from: end, to: begin, blocks: []block{{end: begin}}}, clusterID)}
	for _, s := range segments {
		var err error
		if s.from[revision] >= last {
			continue
		}
		if s.to[revision] > last { // it was fetched, or the end of the log is corrupt
			s, err = h.cut(s, end)
		}
		if err == nil {
			err = h.copyAs(s, clusterID)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// bridgeRevisionsMin is more than any segment spans, except the one between two logs.
const bridgeRevisionsMin = 1 << 32

// checkKept returns an error if a position lies between two logs, so that a recovery has lost it. A
// cursor shows that by its epoch, but a bare revision does not.
func (s *segment) checkKept(a axis, position uint64) error {
	if a != revision || !s.covers(a, position) || position == s.from[a] || s.to[a]-s.from[a] < bridgeRevisionsMin {
		return nil
	}
	return counter.Errorf(counter.PositionTooOld, "the changes from revision %d to the position were lost when the cluster was recovered; "+
		"list the groups again, or accept the loss and watch with cursor=%d", s.from[a]+1, s.from[a]).WithParam("cursor")
}

// copyAs stores a segment as a file of another cluster.
func (h *History) copyAs(s *segment, clusterID string) error {
	files, name := h.config.Files, s.name(clusterID)
	if s.file == "" {
		return files.Write(name, s.encode(h.encoder))
	}
	if h.links != nil && h.links.Link(s.file, name) == nil { // not all file systems can
		return nil
	}
	content, err := files.Read(s.file, 0, s.size)
	if err != nil {
		return err
	}
	return files.Write(name, content)
}

// cut returns the part of a segment up to end, which lies within it.
func (h *History) cut(s *segment, end mark) (*segment, error) {
	part := &segment{from: s.from, to: s.from}
	for part.to != end {
		b, err := h.readBlock(s, revision, part.to[revision])
		if err != nil {
			return nil, err
		}
		if b.end[revision] >= end[revision] {
			events, err := b.decode(func(e *counter.Event) bool { return e.Revision <= end[revision] })
			if err != nil {
				return nil, err
			}
			b = block{end: end}
			for i, before := 0, new(counter.Event); i < len(events); i++ {
				b.events, before = packed.Append(b.events, &events[i], before), &events[i]
			}
		}
		part.blocks, part.to = append(part.blocks, b), b.end
	}
	return part, nil
}
