package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"strings"

	"tally/counter"
)

// ErrSnapshot means that a snapshot was refused and the state is unchanged. The error that wraps it
// says what is wrong.
var ErrSnapshot = errors.New("the snapshot is not usable")

// readState reads a snapshot and verifies all of it: checksums, order, canonical encoding,
// completeness, and that the resulting state has the same hash as the writer's state.
func readState(source io.Reader, limits idempotencyLimits, highest Level) (*state, error) {
	l := loader{highest: highest, sections: sectionReader{source: source, sum: sha256.New()}, state: newState(limits)}
	if err := l.load(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return l.state, nil
}

// loader builds a state section by section.
type loader struct {
	highest  Level // highest level that this build supports
	sections sectionReader
	state    *state
	// ids collects the group IDs of each shard, which are already sorted in the snapshot. Merging
	// these runs at the end is several times faster than inserting or sorting the IDs.
	ids [shardCount]idRun

	// Expected values from the meta section, which finish verifies.
	groupCount   uint64
	requestCount uint64
	stateHash    uint64

	// The previous group, request and hold, to check the order.
	last        groupName
	lastRequest [entryKeyBytes]byte
	lastHold    string
}

func (l *loader) load() error {
	l.state.groups.ids = nil
	level, err := l.sections.header(l.highest)
	if err != nil {
		return err
	}
	l.state.level = level
	if err := l.section(sectionMeta, l.meta); err != nil {
		return err
	}
	if err := l.section(sectionMembers, l.members); err != nil {
		return err
	}
	expected := "groups, requests, holds or the end"
	for {
		kind, content, err := l.sections.next()
		switch {
		case err != nil:
			return err
		case kind == sectionEnd:
			return l.finish(content)
		case kind == sectionGroups && l.state.idempotency.entries.count == 0 && l.lastHold == "":
			err = l.read(kind, content, l.groups)
		case kind == sectionRequests && l.lastHold == "":
			expected = "requests, holds or the end"
			err = l.read(kind, content, l.requests)
		case kind == sectionHolds:
			expected = "holds or the end"
			err = l.read(kind, content, l.holds)
		default:
			return fmt.Errorf("found a section of kind %d instead of %s", kind, expected)
		}
		if err != nil {
			return err
		}
	}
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
	return l.read(kind, content, take)
}

func (l *loader) read(kind sectionKind, content string, take func(*reader)) error {
	r := newReader(content)
	take(&r)
	if err := r.End(); err != nil {
		return fmt.Errorf("the section of kind %d that ends at byte %d is malformed: %w", kind, l.sections.at, err)
	}
	return nil
}

func (l *loader) meta(r *reader) {
	h := &l.state.header
	h.appliedIndex = r.Uvarint()
	h.appliedTerm = r.Uvarint()
	h.timeMs = r.Varint()
	h.termCommand = r.Uvarint()
	h.levelHeld = r.flags(flagHeld) != 0
	h.clusterID = strings.Clone(r.Text())
	l.groupCount = r.Uvarint()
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

func (l *loader) groups(r *reader) {
	var lists []*shape
	for r.Err == nil && r.Remaining() > 0 {
		name := nameOf(r.Text())
		if r.Err != nil {
			return
		}
		if name.id == "" {
			r.Failf("a group ID is empty")
			return
		}
		if !l.last.less(name) {
			r.Failf("group %q is out of order", name.id)
			return
		}
		l.last = name
		l.group(r, name, &lists)
	}
}

// less reports whether a sorts before b in a snapshot. The zero groupName sorts first.
func (a groupName) less(b groupName) bool {
	if a.id == "" || a.shard() != b.shard() {
		return a.id == "" || a.shard() < b.shard()
	}
	return a.id < b.id
}

// group reads the rest of a group whose ID has been read. lists holds the shapes seen so far in
// this section, which later groups refer to by number.
func (l *loader) group(r *reader, name groupName, lists *[]*shape) {
	number := r.Uvarint()
	if r.Err != nil {
		return
	}
	if number == 0 {
		*lists = append(*lists, l.shape(r))
		number = uint64(len(*lists))
	}
	if number > uint64(len(*lists)) {
		r.Failf("group %q has the keys of list %d of %d", name.id, number, len(*lists))
	}
	if r.Err != nil {
		return
	}
	g := group{shape: (*lists)[number-1]}
	start := r.At
	r.packed(g.shape, l.state.appliedIndex)
	if r.Err != nil {
		r.Err = fmt.Errorf("group %q: %w", name.id, r.Err)
		return
	}
	both := name.id + r.Data[start:r.At] // a copy, so that the section does not stay in memory
	name.id, g.packed = both[:len(name.id)], both[len(name.id):]
	l.state.put(name, group{}, g)
	l.ids[name.shard()].add(name.id)
}

// shape reads a list of keys.
func (l *loader) shape(r *reader) *shape {
	count := r.Count(keyBytesMin)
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
	return l.state.shapes.intern([]byte(r.Data[start:r.At]), count, uint32(expiring))
}

// packed skips the packed counters of a group and checks their revisions.
func (r *reader) packed(shape *shape, appliedIndex uint64) {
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

// requests reads entries of the idempotency table.
func (l *loader) requests(r *reader) {
	table := l.state.idempotency
	for r.Err == nil && r.Remaining() > 0 {
		record := []byte(r.Text())
		if r.Err != nil {
			return
		}
		if err := l.checkEntry(record); err != nil {
			r.Fail(err)
			return
		}
		l.lastRequest = [entryKeyBytes]byte(record)
		table.entries.append(record)
		e := parseEntry(record)
		table.added(&e, record)
	}
}

// holds reads a section of holds. Their counters must have been loaded already.
func (l *loader) holds(r *reader) {
	for r.Err == nil && r.Remaining() > 0 {
		record := r.Text()
		content := newReader(record)
		h := content.hold()
		if err := content.End(); r.Err == nil && err != nil {
			r.Fail(fmt.Errorf("a hold: %w", err))
		}
		if r.Err != nil {
			return
		}
		_, _, exists := l.state.groups.get(nameOf(h.group)).value(h.key)
		switch {
		case record <= l.lastHold:
			r.Failf("hold %q is out of order", h.id)
		case !exists:
			r.Failf("hold %q has no counter", h.id)
		case h.deadlineMs <= 0 || h.amount == math.MinInt64:
			r.Failf("hold %q of %d ends at %d", h.id, h.amount, h.deadlineMs)
		case l.lastHold != "" && sameHold(l.lastHold, &h):
			r.Failf("hold %q is there twice", h.id)
		default:
			l.state.changeHold(&h, true)
			l.state.keepHolds()
		}
		l.lastHold = record
	}
}

// sameHold reports whether record has the same group, key and ID as h.
func sameHold(record string, h *hold) bool {
	return strings.HasPrefix(record, string(holdKey(nil, h.group, h.key, h.id)))
}

// checkEntry validates a record of the idempotency table. It skips the stored result, which cannot
// be decoded without the original request.
func (l *loader) checkEntry(record []byte) error {
	if len(record) < entryResultAt {
		return fmt.Errorf("a request of %d bytes", len(record))
	}
	if l.state.idempotency.entries.count > 0 && bytes.Compare(record[:entryKeyBytes], l.lastRequest[:]) <= 0 {
		return fmt.Errorf("request %x is out of order", record[:entryKeyBytes])
	}
	e := parseEntry(record)
	if unknown := record[entryFlagsAt] &^ (flagUntimed | flagRefused | flagExpires); unknown != 0 {
		return fmt.Errorf("request %x has the unknown flags %#x", e.key, unknown)
	}
	var aheadMaxMs int64
	if !e.untimed {
		aheadMaxMs = l.state.idempotency.limits.aheadMaxMs
	}
	if e.timeMs < 0 || e.timeMs-l.state.timeMs > aheadMaxMs {
		return fmt.Errorf("request %x is of %d, and log time is %d", e.key, e.timeMs, l.state.timeMs)
	}
	if _, twice := l.state.idempotency.findUntimed(e.key); e.untimed && twice {
		return fmt.Errorf("request %x is there twice", e.key)
	}
	if e.revision == 0 || e.revision > l.state.appliedIndex {
		return fmt.Errorf("request %x has revision %d, and the applied index is %d", e.key, e.revision, l.state.appliedIndex)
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
	if count := uint64(l.state.groups.count); count != l.groupCount {
		return fmt.Errorf("it has %d groups where %d were written", count, l.groupCount)
	}
	table := l.state.idempotency
	if count := uint64(table.entries.count); count != l.requestCount {
		return fmt.Errorf("it has %d requests where %d were written", count, l.requestCount)
	}
	if table.isOverfull() {
		return fmt.Errorf("%d requests with results of %d bytes are more than the idempotency table holds", table.entries.count, table.resultBytes)
	}
	if hash := l.state.hash(); hash != l.stateHash {
		return fmt.Errorf("its state hash is %s where %s was written", hashText(hash), hashText(l.stateHash))
	}
	l.state.groups.ids = newIDSet(l.ids[:])
	return nil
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
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("it ends at byte %d, within %s", s.at, what)
	case err != nil:
		return nil, fmt.Errorf("cannot read %s at byte %d: %w", what, s.at, err)
	}
	return s.content.Bytes(), nil
}

// header checks the magic, and returns the level. It does so before any checksum, so that a
// snapshot of a higher level is not reported as damaged.
func (s *sectionReader) header(highest Level) (Level, error) {
	magic, err := s.read(int64(len(snapshotMagic)), "the magic")
	if err != nil {
		return 0, err
	}
	if string(magic) != snapshotMagic {
		return 0, fmt.Errorf("it begins with %q instead of %q: it is not a snapshot of Tally", magic, snapshotMagic)
	}
	s.sum.Write(magic)
	level, err := s.read(4, "the level")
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
		return 0, "", fmt.Errorf("the section of kind %d at byte %d has a wrong CRC-32C", header[0], start)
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
