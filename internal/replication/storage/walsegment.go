package storage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// A segment is a header, batches, and then zeros. The layout is that of hashicorp/raft-wal v0.4,
// which release 0.9.0 reads. Numbers are little endian.
//
//	header   magic, base index, ID, codec                  4 times uint64
//	batch    one or more frames, and a commit frame
//	frame    type uint32, size uint32, content             padded with zeros to a multiple of 8
//	commit   type uint32, CRC-32C of the batch uint32      the first batch includes the header
//
// An entry frame contains one entry:
//
//	index, term, type, data size    varints
//	data
//	extensions size                 varint
//	extensions
//	appended                        as time.Time.MarshalBinary writes it
//
// An index frame ends a segment, and has the offset of each entry frame as a uint32. Only raft-wal
// reads it. After a crash, further batches may follow it.
const (
	segmentMagic       = 0x58eb6b0d
	segmentCodec       = 1
	segmentHeaderBytes = 32
	segmentSuffix      = ".wal"
	segmentNameFormat  = "%020d-%016x" + segmentSuffix // base index and ID

	frameBytes  = 8 // without content; also the alignment of frames
	entryFrame  = 1
	indexFrame  = 2
	commitFrame = 3

	// entryOverheadMax bounds the size of an entry frame without its data and extensions.
	entryOverheadMax = 64
	offsetBytes      = 4 // in an index frame
)

// segmentInfo describes a segment in the list of segments. The fields have raft-wal's names.
type segmentInfo struct {
	ID         uint64
	BaseIndex  uint64 // of the first entry in the file
	MinIndex   uint64 // of the first entry that is not deleted
	MaxIndex   uint64 // of the last entry that is not deleted; 0 in the last segment
	Codec      uint64
	IndexStart uint64 // where the content of the index frame begins
	CreateTime time.Time
	SealTime   time.Time // zero in the last segment
	SizeLimit  uint32
}

func (s segmentInfo) name() string { return fmt.Sprintf(segmentNameFormat, s.BaseIndex, s.ID) }

func (s segmentInfo) sealed() bool { return !s.SealTime.IsZero() }

func (s segmentInfo) appendHeader(dst []byte) []byte {
	for _, field := range []uint64{segmentMagic, s.BaseIndex, s.ID, s.Codec} {
		dst = binary.LittleEndian.AppendUint64(dst, field)
	}
	return dst
}

// segment is the part of a segment's file that is durable and valid.
type segment struct {
	segmentInfo
	offsets []uint32 // of the entry frames, beginning with BaseIndex
	end     int      // of the last batch

	// corrupt is the highest index in an invalid batch, and lost the highest that cannot be read.
	// They are 0 in an intact segment.
	corrupt, lost uint64
	intactBytes   int // where scanSegment found the first batch that is not valid
}

// next returns the index that follows the entries in the file.
func (s segment) next() uint64 { return s.BaseIndex + uint64(len(s.offsets)) }

// span returns where the frame of an entry begins, and where it ends at the latest.
func (s segment) span(index uint64) (from, to int) {
	i := index - s.BaseIndex
	if index+1 == s.next() {
		return int(s.offsets[i]), s.end
	}
	return int(s.offsets[i]), int(s.offsets[i+1])
}

// hasRoom reports whether entries and the index frame fit into a file of limit bytes. An empty
// segment takes a batch of any size.
func (s segment) hasRoom(entries []*raft.Log, limit int) bool {
	size := s.end + offsetBytes*len(s.offsets) + 4*frameBytes
	for _, entry := range entries {
		size += dataBytes(entry) + entryOverheadMax + offsetBytes
	}
	return size <= limit || len(s.offsets) == 0
}

// withEntries returns the segment as it is once batch has been written at its end. batch uses the
// memory of buffer.
func (s segment) withEntries(entries []*raft.Log, buffer []byte) (_ segment, batch []byte) {
	if batch = buffer[:0]; s.end == 0 {
		batch = s.appendHeader(batch)
	}
	for _, entry := range entries {
		s.offsets = append(s.offsets, uint32(s.end+len(batch)))
		batch = appendFrame(batch, entryFrame, func(dst []byte) []byte { return appendEntry(dst, entry) })
	}
	batch = appendCommit(batch)
	s.end += len(batch)
	return s, batch
}

// withIndex is like withEntries for the batch that seals the segment.
func (s segment) withIndex() (_ segment, batch []byte) {
	batch = appendCommit(appendFrame(nil, indexFrame, func(dst []byte) []byte {
		for _, offset := range s.offsets {
			dst = binary.LittleEndian.AppendUint32(dst, offset)
		}
		return dst
	}))
	s.IndexStart, s.SealTime = uint64(s.end+frameBytes), time.Now().UTC()
	s.end += len(batch)
	return s, batch
}

func appendFrame(batch []byte, kind uint32, appendContent func([]byte) []byte) []byte {
	start := len(batch)
	batch = appendContent(binary.LittleEndian.AppendUint64(batch, uint64(kind)))
	binary.LittleEndian.PutUint32(batch[start+4:], uint32(len(batch)-start-frameBytes))
	return append(batch, make([]byte, aligned(len(batch))-len(batch))...)
}

func appendCommit(batch []byte) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(batch, commitFrame), castagnoli(batch))
}

func aligned(n int) int { return (n + frameBytes - 1) &^ (frameBytes - 1) }

func appendEntry(dst []byte, entry *raft.Log) []byte {
	for _, field := range []uint64{entry.Index, entry.Term, uint64(entry.Type)} {
		dst = binary.AppendUvarint(dst, field)
	}
	for _, field := range [][]byte{entry.Data, entry.Extensions} {
		dst = append(binary.AppendUvarint(dst, uint64(len(field))), field...)
	}
	dst, _ = entry.AppendedAt.UTC().AppendBinary(dst) // only other time zones can fail
	return dst
}

// decodeEntryFrame decodes the entry frame at the beginning of data. The entry uses its memory.
func decodeEntryFrame(data []byte) (entry raft.Log, ok bool) {
	kind, size := frameAt(data, 0)
	if kind != entryFrame || int64(size) > int64(len(data)-frameBytes) {
		return entry, false
	}
	data, ok = data[frameBytes:][:size], true
	number := func() uint64 {
		value, n := binary.Uvarint(data)
		data, ok = data[max(n, 0):], ok && n > 0
		return value
	}
	sized := func() (field []byte) {
		n := number()
		if ok = ok && n <= uint64(len(data)); ok && n > 0 {
			field, data = data[:n:n], data[n:]
		}
		return field
	}
	entry = raft.Log{Index: number(), Term: number(), Type: raft.LogType(number()), Data: sized(), Extensions: sized()}
	ok = ok && entry.AppendedAt.UnmarshalBinary(data) == nil
	return entry, ok
}

// frameAt returns the type of a frame, and its size or checksum. The type is 0 after the end of data.
func frameAt(data []byte, at int) (kind, value uint32) {
	if at+frameBytes > len(data) {
		return 0, 0
	}
	return binary.LittleEndian.Uint32(data[at:]), binary.LittleEndian.Uint32(data[at+4:])
}

// scanSegment returns the entries in a file, of which at least synced bytes are known to be durable.
// It ignores an unfinished write at the end, and skips corrupt parts.
func scanSegment(info segmentInfo, data []byte, synced int) segment {
	s := segment{segmentInfo: info}
	for {
		offsets, end, ok := scanBatch(data, s.end, s.offsets)
		if !ok {
			break
		}
		s.offsets, s.end = offsets, end
	}
	s.intactBytes = s.end
	switch {
	case s.end > 0 && !bytes.HasPrefix(data, info.appendHeader(nil)): // the file of another segment
		s = segment{segmentInfo: info}
		s.lose(cmp.Or(info.MaxIndex, unknownIndex))
	case info.MaxIndex == 0:
		s.skipCorruption(data[:max(s.end, synced, endOfLastBatch(data, s.end))])
	case s.next() <= info.MaxIndex:
		s.skipCorruption(data)
	}
	return s
}

// scanBatch reports whether a valid batch begins at start. If so, it returns the end of the batch,
// and appends the offsets of its entries to offsets.
func scanBatch(data []byte, start int, offsets []uint32) (_ []uint32, end int, ok bool) {
	first := max(start, segmentHeaderBytes)
	for at := first; ; {
		kind, value := frameAt(data, at)
		switch {
		case kind == commitFrame:
			return offsets, at + frameBytes, at > first && value == castagnoli(data[start:at])
		case kind != entryFrame && kind != indexFrame, int64(value) > int64(len(data)):
			return nil, 0, false
		case kind == entryFrame:
			offsets = append(offsets, uint32(at))
		}
		at += frameBytes + aligned(int(value))
	}
}

// endOfLastBatch returns where the last valid batch ends that begins after offset, or 0.
func endOfLastBatch(data []byte, offset int) (last int) {
	used := len(trimZeros(data))
	for at := max(offset+frameBytes, segmentHeaderBytes); at < used; at += frameBytes {
		if _, end, ok := scanBatch(data, at, nil); ok {
			last, at = end, end-frameBytes
		}
	}
	return last
}

func allZero(data []byte) bool { return bytes.Count(data, []byte{0}) == len(data) }

// trimZeros returns data without the zeros at its end. They can be megabytes, so it skips whole blocks.
func trimZeros(data []byte) []byte {
	const blockBytes = 4096
	for len(data) >= blockBytes && allZero(data[len(data)-blockBytes:]) {
		data = data[:len(data)-blockBytes]
	}
	return bytes.TrimRight(data, "\x00")
}
