package storage

import (
	"cmp"
	"math"

	"github.com/hashicorp/go-hclog"
)

// unknownIndex is segment.lost if nothing says with which entry the log ended.
const unknownIndex = math.MaxUint64

// skipCorruption adds the entries in data that follow s.end. All of data was synced, so an invalid
// batch is corrupt. Of such a batch it keeps the entries whose own checksums are right. The other
// entries get an empty span, so that reading them fails.
func (s *segment) skipCorruption(data []byte) {
	intact := max(s.end, segmentHeaderBytes) // the end of the last frame that could be read
	for at := intact; at < len(data); {
		if offsets, end, ok := scanBatch(data, at, nil); ok {
			for _, offset := range offsets {
				if entry, ok := decodeEntryFrame(data[offset:]); ok {
					s.addEntry(entry.Index, int(offset))
				}
			}
			if len(offsets) > 0 || at <= intact+frameBytes { // an index frame does not show what precedes it
				intact = end
			}
			at = end
		} else if entry, ok := decodeEntryFrame(data[at:]); ok && len(entry.Extensions) == checksumBytes && checksumMatches(&entry) {
			_, size := frameAt(data, at)
			end := at + frameBytes + aligned(int(size))
			if s.addEntry(entry.Index, at) {
				s.corrupt, intact = entry.Index, end
			}
			at = end
		} else {
			at += frameBytes
		}
	}
	s.end = len(data)

	// The list says where an older segment ends. In the last one, only the size of a frame can show
	// that a single entry is left.
	if kind, _ := frameAt(data, intact); kind == commitFrame {
		intact += frameBytes
	}
	switch kind, size := frameAt(data, intact); {
	case s.MaxIndex > 0:
		if s.next() <= s.MaxIndex {
			s.lose(s.MaxIndex)
		}
	case kind == entryFrame && intact+aligned(int(size))+2*frameBytes == s.end:
		s.lose(s.next())
		s.offsets = append(s.offsets, uint32(s.end))
	case intact+frameBytes < s.end, s.MinIndex > s.BaseIndex && s.next() <= s.MinIndex:
		s.lose(unknownIndex)
	}
}

// addEntry records the offset of an entry, and that the entries between the last one and it are
// lost. It reports whether the entry belongs to the segment.
func (s *segment) addEntry(index uint64, offset int) bool {
	if index < s.next() || s.MaxIndex > 0 && index > s.MaxIndex || index-s.BaseIndex > uint64(offset/frameBytes) {
		return false
	}
	if index > s.next() {
		s.lose(index - 1)
	}
	for s.next() <= index {
		s.offsets = append(s.offsets, uint32(offset))
	}
	return true
}

func (s *segment) lose(index uint64) { s.corrupt, s.lost = index, index }

// checkCorruption fails if an entry is lost that no snapshot covers. Otherwise it returns up to which
// index the log must be deleted, or 0. Corrupt entries that are already deleted do not count.
func (l *walLog) checkCorruption(covered func() uint64, logger hclog.Logger) (obsolete uint64, err error) {
	var corrupt, lost segment
	for _, s := range l.segments {
		if s.MaxIndex > 0 && !s.sealed() && s.next() > s.MaxIndex+1 {
			return 0, damaged("the list of segments lacks the one that follows %s", s.name())
		}
		if s.corrupt >= s.MinIndex {
			corrupt = s
		}
		if s.lost >= s.MinIndex {
			lost = s
		}
	}
	if corrupt.corrupt == 0 {
		return 0, nil
	}
	switch obsolete = min(corrupt.corrupt, covered()); {
	case lost.lost == unknownIndex:
		return 0, damaged("the segment %s cannot be read from entry %d on", lost.name(), lost.next())
	case lost.lost > obsolete:
		return 0, damaged("entry %d in the segment %s cannot be read, and no intact snapshot covers it", lost.lost, lost.name())
	}
	l.repaired = true
	logger.Warn(repairedMessage, "segment", corrupt.name(), "index", cmp.Or(lost.lost, corrupt.corrupt))
	return obsolete, nil
}
