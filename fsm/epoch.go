package fsm

import (
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/cespare/xxhash/v2"
)

// An epoch is a part of the log that one leader has written, and has a tag. A revision alone does not
// name a change: if all nodes return to an older copy of their data, they use the same revisions and
// even the same terms again. But they must elect a leader first, and its first command has another
// time. So a tag, which is a hash of that time, shows whether a cursor belongs to this log.
//
// The part of the log before epochLevel, and the start of a restored cluster, have the tag of the
// cluster's ID.
type epoch struct {
	after uint64 // the last revision of the epoch before
	tag   uint32 // never 0
}

// epochs are the newest epochs, oldest first. A list is never changed, so readers need no lock.
type epochs []epoch

const (
	epochLevel Level = 6
	// epochsMax is how many elections a cursor outlives.
	epochsMax = 4096
)

func tagOf(text []byte) uint32 { return max(1, uint32(xxhash.Sum64(text))) }

// followTerm begins an epoch if the command just applied is the first of its term, or has activated
// epochLevel. before is the entry before that command.
func (s *state) followTerm(before entryID, c *Command) {
	if s.level < epochLevel || before.term == s.appliedTerm && len(s.epochs) > 0 {
		return
	}
	text := binary.BigEndian.AppendUint32([]byte(s.clusterID), s.epochs.newest().tag)
	text = binary.BigEndian.AppendUint64(text, s.appliedIndex)
	s.beginEpoch(before.index, tagOf(binary.BigEndian.AppendUint64(text, uint64(c.TimeMs))))
}

// An entryID names an entry of the log.
type entryID struct{ index, term uint64 }

// continueEpochs ends the last epoch of a cluster whose state the cluster with this ID takes over.
func (s *state) continueEpochs(clusterID string) {
	if s.level >= epochLevel {
		s.beginEpoch(s.appliedIndex, tagOf([]byte(clusterID)))
	}
}

func (s *state) beginEpoch(after uint64, tag uint32) {
	kept := s.epochs[max(0, len(s.epochs)+1-epochsMax):]
	if len(kept) == 0 {
		kept = epochs{{tag: tagOf([]byte(s.clusterID))}}
	}
	s.epochs = append(kept[:len(kept):len(kept)], epoch{after, tag})
}

func (list epochs) newest() epoch {
	if len(list) == 0 {
		return epoch{}
	}
	return list[len(list)-1]
}

func (list epochs) append(dst []byte) []byte {
	for _, e := range list {
		dst = binary.BigEndian.AppendUint32(binary.AppendUvarint(dst, e.after), e.tag)
	}
	return dst
}

// epochs reads what epochs.append has written.
func (l *loader) epochs(r *reader) {
	list := &l.state.epochs
	for r.Err == nil && r.Remaining() > 0 {
		e := epoch{r.Uvarint(), r.Uint32()}
		if e.tag == 0 || e.after < list.newest().after || e.after > l.state.appliedIndex || len(*list) == epochsMax {
			r.Failf("the epoch after revision %d has no tag, is out of order, or is one too many", e.after)
		}
		*list = append(*list, e)
	}
}

// shareEpochs shows the epochs of the state to EpochOf and EpochEnd. The caller holds mu. After an
// older snapshot the newer list stays, because watchers have seen its revisions.
func (m *Machine) shareEpochs() {
	list := m.state.epochs
	if shown := m.sharedEpochs(); list.newest() != shown.newest() && list.newest().after >= shown.newest().after {
		m.epochs.Store(new(list))
	}
}

func (m *Machine) sharedEpochs() epochs {
	if list := m.epochs.Load(); list != nil {
		return *list
	}
	return nil
}

// EpochOf returns the tag for a cursor at an applied revision. It is 0 before level 6. It takes no
// lock.
func (m *Machine) EpochOf(revision uint64) uint32 {
	list := m.sharedEpochs()
	if len(list) == 0 {
		return 0
	}
	return list[sort.Search(len(list)-1, func(i int) bool { return revision <= list[i+1].after })].tag
}

// EpochEnd returns the last revision of the epoch with a tag, or math.MaxUint64 if it has not ended.
// known is false if the applied log has no such epoch.
func (m *Machine) EpochEnd(tag uint32) (end uint64, known bool) {
	list := m.sharedEpochs()
	end = math.MaxUint64
	for _, l := range slices.Backward(list) {
		if l.tag == tag {
			return end, true
		}
		end = l.after
	}
	return 0, false
}

// SkipRestore returns the position at which this cluster's log begins, if position is the last
// revision of the state from which it was restored. No change lies between the two. It returns other
// positions as they are.
func (m *Machine) SkipRestore(position uint64) uint64 {
	list := m.sharedEpochs()
	i := sort.Search(len(list), func(i int) bool { return list[i].after > position }) - 1
	if i <= 0 || list[i].after != position {
		return position
	}
	// Read the index first. If the epoch has not ended afterwards, the index is within it.
	applied := m.AppliedIndex()
	if list[i].tag != tagOf([]byte(m.ClusterID())) {
		return position
	}
	end, _ := m.EpochEnd(list[i].tag)
	return max(position, min(end, applied))
}
