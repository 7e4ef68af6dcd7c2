package migrate

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"tally/fsm"
	"tally/internal/encoding/wire"
)

// oldFormat stands for an old snapshot where a level is expected. It has the layout in
// fsm/snapshot.go, and also begins with the number 1. But its meta section has no flags byte, its
// state hash covers neither the level nor these flags, and its sections can have 12 MiB.
const oldFormat fsm.Level = 0

const (
	snapshotMagic = "TALLYFSM"

	sectionMeta     = 1
	sectionMembers  = 2
	sectionGroups   = 3
	sectionRequests = 4
	sectionEnd      = 15

	sectionBytes = 256 << 10 // the size at which a section of requests ends
)

type reader = wire.Reader[[]byte]

// snapshot is a snapshot without expiry and holds, decoded as far as the conversion needs.
type snapshot struct {
	index, term uint64
	timeMs      int64
	termCommand uint64
	clusterID   string
	watermark   uint64
	members     []fsm.Member
	groups      [][]byte // whole sections, which are the same in all formats
	groupCount  uint64
	groupsHash  uint64
	requests    [][]byte // records of the idempotency table
}

// decodeSnapshot decodes a snapshot of oldFormat or level 1. The result shares memory with data. It
// verifies the checksums and the state hash, and leaves order and limits to fsm.Machine.Restore.
func decodeSnapshot(data []byte, level fsm.Level) (*snapshot, error) {
	end := max(0, len(data)-sha256.Size)
	if sum := sha256.Sum256(data[:end]); !bytes.Equal(sum[:], data[end:]) {
		return nil, errors.New("its SHA-256 is wrong")
	}
	r := reader{Data: data[:end]}
	if string(r.Take(uint64(len(snapshotMagic)))) != snapshotMagic || r.Uint32() != 1 {
		return nil, errors.New("it is not a snapshot of the expected version")
	}
	var (
		s    snapshot
		hash uint64
	)
	for r.Remaining() > 0 {
		kind, length, _ := r.Byte(), r.Uint32(), r.Uint32() // the SHA-256 covers the CRC-32C
		content := reader{Data: r.Take(uint64(length))}
		switch kind {
		case sectionMeta:
			hash = s.readMeta(&content, level)
		case sectionMembers:
			for range content.Count(3) {
				s.members = append(s.members, fsm.Member{Removed: content.Byte() != 0, ID: string(content.Text()), Incarnation: string(content.Text())})
			}
		case sectionGroups:
			s.readGroups(&content)
		case sectionRequests:
			s.readRequests(&content)
		case sectionEnd:
		default:
			content.Failf("the kind is unknown")
		}
		if err := content.End(); err != nil {
			r.Failf("a section of kind %d: %w", kind, err)
		}
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	if found := s.hash(level); found != hash {
		return nil, fmt.Errorf("its state hash is %016x where %016x was written", found, hash)
	}
	return &s, nil
}

func (s *snapshot) readMeta(r *reader, level fsm.Level) (hash uint64) {
	s.index, s.term, s.timeMs, s.termCommand = r.Uvarint(), r.Uvarint(), r.Varint(), r.Uvarint()
	if level != oldFormat {
		r.Byte() // flags
	}
	s.clusterID = string(r.Text())
	_, _ = r.Uvarint(), r.Uvarint() // the numbers of groups and requests; the hash covers both
	s.watermark = r.Uvarint()
	return r.Uint64()
}

// readGroups counts and hashes the groups of a section.
func (s *snapshot) readGroups(r *reader) {
	type keys struct {
		count int
		hash  uint64
	}
	var lists []keys
	for r.Remaining() > 0 {
		id, number := r.Text(), r.Uvarint()
		if number == 0 {
			count := r.Count(1)
			start := r.At
			for range count {
				r.Text()
			}
			lists = append(lists, keys{count, xxhash.Sum64(r.Data[start:r.At])})
			number = uint64(len(lists))
		}
		if number > uint64(len(lists)) {
			r.Failf("group %q has the keys of list %d of %d", id, number, len(lists))
			return
		}
		list, start := lists[number-1], r.At
		for range 1 + 2*list.count { // modRevision, then value and delta of each counter
			r.Uvarint()
		}
		s.groupsHash += xxhash.Sum64(appendUint64s(nil, xxhash.Sum64(id), list.hash, xxhash.Sum64(r.Data[start:r.At])))
		s.groupCount++
	}
	s.groups = append(s.groups, r.Data)
}

func (s *snapshot) readRequests(r *reader) {
	for r.Remaining() > 0 {
		record := r.Text()
		if len(record) < resultAt {
			r.Failf("a request of %d bytes", len(record))
		}
		s.requests = append(s.requests, record)
	}
}

// hash returns the state hash; see fsm/hash.go.
func (s *snapshot) hash(level fsm.Level) uint64 {
	var members, requests uint64
	for _, m := range s.members {
		members += xxhash.Sum64(appendMember(nil, m))
	}
	for _, record := range s.requests {
		requests += xxhash.Sum64(record)
	}
	parts := appendUint64s(nil, s.groupsHash, members, requests, s.watermark, uint64(s.timeMs), s.termCommand)
	if level != oldFormat {
		parts = append(parts, byte(level), 0)
	}
	return xxhash.Sum64(append(parts, s.clusterID...))
}

// encode returns a snapshot of a level from 1 to newLevel.
func (s *snapshot) encode(level fsm.Level) []byte {
	data := binary.BigEndian.AppendUint32([]byte(snapshotMagic), uint32(level))
	section := func(kind byte, content []byte) {
		header := binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(content)))
		data = append(binary.BigEndian.AppendUint32(append(data, header...), checksum(header, content)), content...)
	}
	meta := binary.AppendVarint(appendUvarints(nil, s.index, s.term), s.timeMs)
	meta = appendText(append(appendUvarints(meta, s.termCommand), 0), s.clusterID)
	meta = appendUvarints(meta, s.groupCount, uint64(len(s.requests)), s.watermark)
	section(sectionMeta, appendUint64s(meta, s.hash(level)))
	members := appendUvarints(nil, uint64(len(s.members)))
	for _, m := range s.members {
		members = appendMember(members, m)
	}
	section(sectionMembers, members)
	for _, groups := range s.groups {
		section(sectionGroups, groups)
	}
	var requests []byte
	for i, record := range s.requests {
		if requests = appendText(requests, record); len(requests) >= sectionBytes || i == len(s.requests)-1 {
			section(sectionRequests, requests)
			requests = requests[:0]
		}
	}
	section(sectionEnd, nil)
	sum := sha256.Sum256(data)
	return append(data, sum[:]...)
}

func appendMember(dst []byte, m fsm.Member) []byte {
	var flags byte
	if m.Removed {
		flags = 1
	}
	return appendText(appendText(append(dst, flags), m.ID), m.Incarnation)
}

func appendText[T string | []byte](dst []byte, text T) []byte {
	return append(appendUvarints(dst, uint64(len(text))), text...)
}

func appendUvarints(dst []byte, values ...uint64) []byte {
	for _, value := range values {
		dst = binary.AppendUvarint(dst, value)
	}
	return dst
}

func appendUint64s(dst []byte, values ...uint64) []byte {
	for _, value := range values {
		dst = binary.BigEndian.AppendUint64(dst, value)
	}
	return dst
}
