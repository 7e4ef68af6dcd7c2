package fsm

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"strings"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
)

// ErrSnapshot means that a snapshot was refused and the state is unchanged. The error that wraps it
// says what is wrong.
var ErrSnapshot = errors.New("the snapshot is not usable")

// readState reads a snapshot and verifies all of it: checksums, order, canonical encoding,
// completeness, and that the resulting state has the same hash as the writer's state.
func readState(source io.Reader, limits idempotencyLimits, highest Level) (*state, error) {
	l := newLoader(newState(limits))
	l.sections = sectionReader{source: source, sum: sha256.New()}
	if err := l.load(highest); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, cmp.Or(l.groups.Finish(), err))
	}
	return l.state, nil
}

// loader builds a state section by section.
type loader struct {
	sections              sectionReader
	state                 *state
	groups                groups.Loader
	timed, untimed, spent *sorted.Builder // of the idempotency table
	holds, contributions  *ledgerLoader
	ids                   idLoader

	// Expected values from the meta section, which finish verifies.
	groupCount   uint64
	requestCount uint64
	stateHash    uint64

	lastRequest []byte              // the key of the previous request, to check the order
	lastSpent   [spentKeyBytes]byte // likewise
}

func newLoader(s *state) *loader {
	return &loader{state: s, groups: groups.Loader{Store: s.groups},
		timed: sorted.NewBuilder(s.idempotency.timed.Options), untimed: sorted.NewBuilder(s.idempotency.untimed.Options),
		spent: sorted.NewBuilder(s.idempotency.spent.Options),
		holds: newLedgerLoader(s, &s.holds, "hold"), contributions: newLedgerLoader(s, &s.contributions, "contribution"),
		ids: idLoader{entries: sorted.NewBuilder(s.ids.entries.Options)}}
}

// sectionReaders returns what reads the sections that can follow the groups at a level.
func (l *loader) sectionReaders(level Level) map[sectionKind]func(*reader) {
	readers := map[sectionKind]func(*reader){sectionRequests: l.requests, sectionHolds: l.holds.load}
	if level >= 4 {
		readers[sectionContributions], readers[sectionRankings] = l.contributions.load, l.rankings
	}
	if level >= onceLevel {
		readers[sectionIDs] = l.ids.load
	}
	if level >= spentLevel {
		readers[sectionSpent] = l.spentKeys
	}
	if level >= epochLevel {
		readers[sectionEpochs] = l.epochs
	}
	return readers
}

func (l *loader) load(highest Level) error {
	level, err := l.sections.header(highest)
	if err != nil {
		return err
	}
	l.state.level, l.ids.level = level, level
	if err := l.section(sectionMeta, l.meta); err != nil {
		return err
	}
	if err := l.section(sectionMembers, l.members); err != nil {
		return err
	}
	kind, content, err := l.sections.next()
	for ; err == nil && kind == sectionGroups; kind, content, err = l.sections.next() {
		l.groups.Start(content, malformed(kind, l.sections.at))
	}
	if err := l.groups.Finish(); err != nil {
		return err
	}
	readers := l.sectionReaders(level)
	for previous := sectionGroups; err == nil && kind != sectionEnd; kind, content, err = l.sections.next() {
		if kind < previous || readers[kind] == nil {
			return fmt.Errorf("found a section of kind %d where one of kind %d or a later one of level %d belongs", kind, previous, level)
		}
		if err := readSection(kind, content, l.sections.at, readers[kind]); err != nil {
			return err
		}
		previous = kind
	}
	if err != nil {
		return err
	}
	return l.finish(content)
}

// section reads the next section, which must be of the given kind.
func (l *loader) section(kind sectionKind, take func(*reader)) error {
	found, content, err := l.sections.next()
	if err != nil {
		return err
	}
	if found != kind {
		return fmt.Errorf("found a section of kind %d instead of kind %d", found, kind)
	}
	return readSection(kind, content, l.sections.at, take)
}

// readSection lets take read all of a section that ends at a position in the snapshot.
func readSection(kind sectionKind, content string, end int64, take func(*reader)) error {
	r := newReader(content)
	take(&r)
	return malformed(kind, end)(r.End())
}

// malformed returns a function that adds to an error in which section it is. It passes nil on.
func malformed(kind sectionKind, end int64) func(error) error {
	return func(err error) error {
		if err == nil {
			return nil
		}
		return fmt.Errorf("the section of kind %d that ends at byte %d is malformed: %w", kind, end, err)
	}
}

func (l *loader) meta(r *reader) {
	h := &l.state.header
	h.appliedIndex = r.Uvarint()
	h.appliedTerm = r.Uvarint()
	h.timeMs = r.Varint()
	h.termCommand = r.Uvarint()
	h.levelHeld = r.flags(flagHeld) != 0
	h.clusterID = strings.Clone(r.Text())
	l.groups.Revision, l.groupCount = h.appliedIndex, r.Uvarint()
	l.requestCount = r.Uvarint()
	watermark := r.Uvarint()
	l.stateHash = r.Uint64()
	l.state.idempotency.watermark = int64(watermark)
	if h.timeMs < 0 {
		r.Failf("log time is %d", h.timeMs)
	}
	if watermark > math.MaxInt64 {
		r.Failf("the eviction watermark is %d", watermark)
	}
	if len(h.clusterID) > IdentityBytesMax {
		r.Failf("the cluster ID has %d bytes", len(h.clusterID))
	}
}

func (l *loader) members(r *reader) {
	count := r.Count(3)
	if count > MembersMax {
		r.Failf("%d members are more than %d", count, MembersMax)
	}
	var list members
	for range count {
		m := Member{Removed: r.flags(flagRemoved) != 0, ID: strings.Clone(r.Text()), Incarnation: strings.Clone(r.Text())}
		if r.Err != nil {
			return
		}
		if err := m.check(); err != nil {
			r.Fail(err)
			return
		}
		if len(list) > 0 && list[len(list)-1].ID >= m.ID {
			r.Failf("member %q is out of order", m.ID)
			return
		}
		list = append(list, m)
	}
	l.state.setMembers(list)
}

// requests reads entries of the idempotency table.
func (l *loader) requests(r *reader) {
	table := l.state.idempotency
	var record []byte
	for r.Err == nil && r.Remaining() > 0 {
		record = append(record[:0], r.Text()...)
		if r.Err != nil {
			return
		}
		if err := l.checkEntry(record); err != nil {
			r.Fail(fmt.Errorf("the idempotency table is corrupt: %w", err))
			return
		}
		key, value := record[:entryKeyBytes], record[entryKeyBytes:]
		l.lastRequest = append(l.lastRequest[:0], key...)
		e := parseEntry(key, value)
		if e.untimed {
			l.untimed.Add(key, value)
		} else {
			l.timed.Add(key, value)
		}
		table.added(&e)
	}
}

// rankings reads the declarations of rankings.
func (l *loader) rankings(r *reader) {
	all := &l.state.rankings
	for r.Err == nil && r.Remaining() > 0 {
		switch d := r.ranking(); {
		case r.Err != nil:
		case d.Key == "" || len(all.list) == counter.RankingsMax:
			r.Failf("ranking %q has no key, or is one too many", d.Name)
		case len(all.list) > 0 && all.list[len(all.list)-1].Name >= d.Name:
			r.Failf("ranking %q is out of order", d.Name)
		default:
			_ = all.declare(d) // there is room
		}
	}
}

// checkEntry validates a record of the idempotency table. It skips the stored result, which cannot
// be decoded without the original request.
func (l *loader) checkEntry(record []byte) error {
	if len(record) < entryKeyBytes+entryResultAt {
		return fmt.Errorf("a record has only %d bytes", len(record))
	}
	if bytes.Compare(record[:entryKeyBytes], l.lastRequest) <= 0 {
		return fmt.Errorf("the record %x is out of order", record[:entryKeyBytes])
	}
	e := parseEntry(record[:entryKeyBytes], record[entryKeyBytes:])
	if unknown := record[entryKeyBytes+entryFlagsAt] &^ (flagUntimed | flagRefused | flagExpires); unknown != 0 {
		return fmt.Errorf("the record %x has the unknown flags %#x", e.key, unknown)
	}
	var aheadMaxMs int64
	if !e.untimed {
		aheadMaxMs = l.state.idempotency.limits.aheadMaxMs
	}
	if e.timeMs < 0 || e.timeMs-l.state.timeMs > aheadMaxMs {
		return fmt.Errorf("the record %x has the time %d, and log time is %d", e.key, e.timeMs, l.state.timeMs)
	}
	if _, twice := l.state.idempotency.keyTimes[e.key]; e.untimed && twice {
		return fmt.Errorf("the record %x is there twice", e.key)
	}
	if e.revision == 0 || e.revision > l.state.appliedIndex {
		return fmt.Errorf("the record %x has revision %d, and the applied index is %d", e.key, e.revision, l.state.appliedIndex)
	}
	return nil
}

// finish checks the snapshot as a whole.
func (l *loader) finish(content string) error {
	if content != "" {
		return fmt.Errorf("the end section has %d bytes", len(content))
	}
	if err := l.sections.trailer(); err != nil {
		return err
	}
	l.complete()
	if count := uint64(l.state.groups.Count); count != l.groupCount {
		return fmt.Errorf("it has %d groups where %d were written", count, l.groupCount)
	}
	table := l.state.idempotency
	if count := uint64(table.len()); count != l.requestCount {
		return fmt.Errorf("it has %d requests where %d were written", count, l.requestCount)
	}
	if table.isOverfull(l.state.level) {
		return fmt.Errorf("%d requests with results of %d bytes are more than the idempotency table holds", table.len(), table.resultBytes)
	}
	if hash := l.state.hash(); hash != l.stateHash {
		return fmt.Errorf("its state hash is %s where %s was written", hashText(hash), hashText(l.stateHash))
	}
	return nil
}

// complete puts what the sections after the groups had into the state.
func (l *loader) complete() {
	l.state.idempotency.timed, l.state.idempotency.untimed = l.timed.Map(), l.untimed.Map()
	l.state.idempotency.spent = l.spent.Map()
	l.state.ids.entries = l.ids.entries.Map()
	l.holds.finish()
	l.contributions.finish()
	l.state.buildRankings() // so that small ones are ready at once
}

// sectionReader reads and verifies sections.
type sectionReader struct {
	source  io.Reader
	sum     hash.Hash // SHA-256 of everything read
	at      int64     // bytes read
	content bytes.Buffer
}

// read returns the next length bytes, valid until the next read. The buffer grows as data arrives,
// so a corrupt length cannot cause a large allocation.
func (s *sectionReader) read(length int64, what string) ([]byte, error) {
	s.content.Reset()
	n, err := io.CopyN(&s.content, s.source, length)
	s.at += n
	switch {
	case errors.Is(err, io.EOF) && s.at == 0:
		return nil, errors.New("it is empty (0 bytes)")
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("it is incomplete or corrupt: it ends at byte %d, within %s", s.at, what)
	case err != nil:
		return nil, fmt.Errorf("cannot read %s at byte %d: %w", what, s.at, err)
	}
	return s.content.Bytes(), nil
}

// header checks the magic, and returns the level. It does so before any checksum, so that a
// snapshot of a higher level is not reported as damaged.
func (s *sectionReader) header(highest Level) (Level, error) {
	magic, err := s.read(int64(len(snapshotMagic)), "the file header")
	if err != nil {
		return 0, err
	}
	if string(magic) != snapshotMagic {
		return 0, fmt.Errorf("it begins with %q instead of %q: it is not a snapshot of Tally", magic, snapshotMagic)
	}
	s.sum.Write(magic)
	level, err := s.read(4, "the file header")
	if err != nil {
		return 0, err
	}
	s.sum.Write(level)
	number := binary.BigEndian.Uint32(level)
	if number < 1 || number > uint32(highest) {
		return 0, fmt.Errorf("it is of level %d and this build knows levels up to %d; upgrade this node first", number, highest)
	}
	return Level(number), nil
}

// next returns the kind and a copy of the content of the next section. It verifies the checksum.
func (s *sectionReader) next() (sectionKind, string, error) {
	start := s.at
	read, err := s.read(sectionHeaderBytes, "the header of a section")
	if err != nil {
		return 0, "", err
	}
	header := [sectionHeaderBytes]byte(read)
	s.sum.Write(header[:])
	length := binary.BigEndian.Uint32(header[1:])
	if length > sectionBytesMax {
		return 0, "", fmt.Errorf("the section at byte %d claims %d bytes, more than %d", start, length, sectionBytesMax)
	}
	content, err := s.read(int64(length), fmt.Sprintf("the section of kind %d that starts at byte %d", header[0], start))
	if err != nil {
		return 0, "", err
	}
	s.sum.Write(content)
	if sectionChecksum(header[:5], content) != binary.BigEndian.Uint32(header[5:]) {
		return 0, "", fmt.Errorf("the section of kind %d at byte %d has a wrong CRC-32C checksum, so it is corrupt", header[0], start)
	}
	return sectionKind(header[0]), string(content), nil
}

// trailer checks the SHA-256 of the snapshot and that nothing follows.
func (s *sectionReader) trailer() error {
	want := s.sum.Sum(nil)
	found, err := s.read(sha256.Size, "the SHA-256 at the end")
	if err != nil {
		return err
	}
	if !bytes.Equal(found, want) {
		return errors.New("its SHA-256 is wrong")
	}
	switch n, err := io.CopyN(io.Discard, s.source, 1); {
	case n > 0:
		return fmt.Errorf("something follows its end at byte %d", s.at)
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("cannot read to its end: %w", err)
	}
	return nil
}
