package fsm

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"iter"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/encoding/wire"
)

const snapshotMagic = "TALLYFSM"

// A snapshot:
//
//	+----------+--------------+---------+- - -+---------+---------------+
//	| TALLYFSM | level uint32 | section |     | section | SHA-256       |
//	+----------+--------------+---------+- - -+---------+---------------+
//	                                                      of all before it
//
// level is the active cluster level, which determines the kinds of sections that can appear.
//
// A section:
//
//	+------+---------------+---------------+---------+
//	| kind | length uint32 | CRC-32C uint32| content |
//	+------+---------------+---------------+---------+
//	                         of kind, length and content
//
// Sections are sorted by kind. The kinds 3 to 6, 8 and 9 may each span several sections. The
// contents are encoded as in package wire:
//
//	 1 meta     applied index uvarint, applied term uvarint, log time varint,
//	            term of the last term command uvarint,
//	            flags byte (1: the level is held), cluster ID text,
//	            number of groups uvarint, number of requests uvarint,
//	            watermark of the idempotency table uvarint, state hash uint64
//	 2 members  number uvarint, then each, sorted by ID:
//	            flags byte (1: removed), ID text, incarnation text
//	 3 groups   until the section ends, sorted by shard and within it by ID:
//	            group ID text,
//	            keys uvarint: 0 if the keys follow (number uvarint, then a shape, see package groups),
//	              or n > 0 for the n-th list of keys in this section,
//	            the packed counters as described in package groups
//	 4 requests until the section ends, sorted by the first 24 bytes:
//	            length uvarint, then an entry as described in idempotency.go
//	 5 holds    until the section ends, sorted; level 2, absent if there are none:
//	            length uvarint, then key and value as described in ledger.go
//	 6 contributions, level 4: like holds
//	 7 rankings level 4, absent if there are none; until the section ends, sorted by name:
//	            name text, prefix text, key text
//	 8 IDs      level 6, absent if there are none; until the section ends, sorted:
//	            length uvarint, then an entry as described in ids.go
//	 9 spent    level 9, absent if there are none; see spent.go:
//	            deadline uint64, then until the section ends, sorted: 8 bytes of a key's digest
//	12 epochs   level 6, absent if there are none; until the section ends, oldest first:
//	            last revision of the epoch before uvarint, tag uint32
//	15 end      nothing
//
// Equal states have identical snapshots.
type sectionKind byte

const (
	sectionMeta          sectionKind = 1
	sectionMembers       sectionKind = 2
	sectionGroups        sectionKind = 3
	sectionRequests      sectionKind = 4
	sectionHolds         sectionKind = 5
	sectionContributions sectionKind = 6
	sectionRankings      sectionKind = 7
	sectionIDs           sectionKind = 8
	sectionSpent         sectionKind = 9
	sectionEpochs        sectionKind = 12
	sectionEnd           sectionKind = 15
)

const (
	sectionHeaderBytes = 9
	// sectionBytes is the size at which a section of the kinds 3 to 6, 8 and 9 ends.
	sectionBytes = 256 << 10
	// sectionBytesMax is the largest section that a reader accepts. It allows for a full section
	// plus the largest possible result: BatchOperationsMax * GroupCountersMax values of 32 bytes.
	sectionBytesMax = 1 << 20
)

// snapshot is a view of the state. It is written while the state continues to change.
type snapshot struct {
	view    *stateView
	release func()
	written func() // called when the snapshot is durable
	metrics *metrics
}

var _ raft.FSMSnapshot = (*snapshot)(nil)

// Persist writes the snapshot and closes the sink. If writing fails, it cancels the sink.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	defer prometheus.NewTimer(s.metrics.persist).ObserveDuration()
	if err := s.write(sink); err != nil {
		_ = sink.Cancel() // report the first error
		return fmt.Errorf("cannot write the snapshot: %w", err)
	}
	if err := sink.Close(); err != nil {
		return err
	}
	s.written()
	return nil
}

// Release releases the view. Raft calls it exactly once, even if Persist failed.
func (s *snapshot) Release() { s.release() }

func (s *snapshot) write(sink io.Writer) error {
	w := newSectionWriter(sink, s.view.header.level)
	w.section(sectionMeta, s.view.appendMeta(nil))
	w.section(sectionMembers, appendMembers(nil, s.view.header.members))
	err := s.view.groups.Write(sectionBytes, func(content []byte) error {
		w.section(sectionGroups, content)
		return w.err
	})
	w.err = cmp.Or(w.err, err)
	w.records(sectionRequests, s.view.requests)
	w.records(sectionHolds, s.view.holds.From(nil))
	w.records(sectionContributions, s.view.contributions.From(nil))
	var rankings []byte
	for i := range s.view.rankings {
		rankings = appendRanking(rankings, &s.view.rankings[i])
	}
	if rankings != nil {
		w.section(sectionRankings, rankings)
	}
	w.records(sectionIDs, s.view.ids.From(nil))
	w.spentKeys(s.view.spent)
	if epochs := s.view.header.epochs; len(epochs) > 0 {
		w.section(sectionEpochs, epochs.append(nil))
	}
	w.section(sectionEnd, nil)
	return w.finish()
}

func (v *stateView) appendMeta(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, v.header.appliedIndex)
	dst = binary.AppendUvarint(dst, v.header.appliedTerm)
	dst = binary.AppendVarint(dst, v.header.timeMs)
	dst = binary.AppendUvarint(dst, v.header.termCommand)
	dst = append(dst, flag(v.header.levelHeld, flagHeld))
	dst = wire.AppendText(dst, v.header.clusterID)
	dst = binary.AppendUvarint(dst, uint64(v.groups.Count))
	dst = binary.AppendUvarint(dst, uint64(v.requestCount))
	dst = binary.AppendUvarint(dst, uint64(v.watermark))
	return binary.BigEndian.AppendUint64(dst, v.hash)
}

func appendMembers(dst []byte, list members) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, m := range list {
		dst = appendMember(dst, m)
	}
	return dst
}

func appendMember(dst []byte, m Member) []byte {
	dst = append(dst, flag(m.Removed, flagRemoved))
	dst = wire.AppendText(dst, m.ID)
	return wire.AppendText(dst, m.Incarnation)
}

// records writes the entries of a map as sections of the given kind. Section boundaries must not
// depend on page boundaries, which differ even between nodes with equal state.
func (w *sectionWriter) records(kind sectionKind, entries iter.Seq2[[]byte, []byte]) {
	var content []byte
	for key, value := range entries {
		content = append(append(binary.AppendUvarint(content, uint64(len(key)+len(value))), key...), value...)
		if len(content) >= sectionBytes {
			w.section(kind, content)
			content = content[:0]
		}
		if w.err != nil {
			return
		}
	}
	if len(content) > 0 {
		w.section(kind, content)
	}
}

// sectionWriter writes sections until the first error.
type sectionWriter struct {
	buffer *bufio.Writer
	sum    hash.Hash // SHA-256 of everything written
	err    error
}

func newSectionWriter(sink io.Writer, level Level) *sectionWriter {
	w := &sectionWriter{buffer: bufio.NewWriterSize(sink, 64<<10), sum: sha256.New()}
	w.write(binary.BigEndian.AppendUint32([]byte(snapshotMagic), uint32(level)))
	return w
}

func (w *sectionWriter) write(data []byte) {
	if w.err != nil {
		return
	}
	w.sum.Write(data)
	_, w.err = w.buffer.Write(data)
}

func (w *sectionWriter) section(kind sectionKind, content []byte) {
	header := binary.BigEndian.AppendUint32([]byte{byte(kind)}, uint32(len(content)))
	w.write(binary.BigEndian.AppendUint32(header, sectionChecksum(header, content)))
	w.write(content)
}

func (w *sectionWriter) finish() error {
	w.write(w.sum.Sum(nil))
	if w.err != nil {
		return w.err
	}
	return w.buffer.Flush()
}

// sectionChecksum is the CRC-32C of a section's kind, length and content.
func sectionChecksum(kindAndLength, content []byte) uint32 {
	return crc32.Update(crc32.Checksum(kindAndLength, castagnoli), castagnoli, content)
}
