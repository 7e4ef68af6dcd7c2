package history

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/zstd"

	"tally/internal/encoding/wire"
)

// A mark is the place in the log after an entry. Both numbers only grow along the log.
type mark [2]uint64

// An axis is the index of one number of a mark.
type axis uint8

const (
	revision axis = 0
	timeMs   axis = 1 // log time in Unix milliseconds
)

// A segment has all events after from, up to and including to.
type segment struct {
	from, to mark
	size     int64   // bytes of the file, or of the blocks
	blocks   []block // nil if the segment is a file
	file     string  // its name; "" if the segment is in memory
}

// A block has all events from the end of the block before to its own end.
type block struct {
	end    mark
	events []byte // see package packed; the first one follows the zero Event
}

// Limits of blocks and segments. A revision is never split, so the sizes can be exceeded.
const (
	blockEventsMax   = 512
	blockBytesMax    = 64 << 10
	segmentBlocksMax = 256
	segmentBytesMax  = 2 << 20
	// decodedBytesMax is more than the events of the largest revision.
	decodedBytesMax = 64 << 20
)

// nameFormat has the revisions and times of from and to, and the ID of the cluster.
const nameFormat = "%020d-%020d-%d-%d.%s"

func (s *segment) name(clusterID string) string {
	return fmt.Sprintf(nameFormat, s.from[revision], s.to[revision], s.from[timeMs], s.to[timeMs], clusterID)
}

// A file has a header and the blocks. Numbers are big-endian, and checksums are CRC-32C.
//
//	"TLYH", version byte
//	from              revision uint64, time uint64
//	count uint32      1 to segmentBlocksMax
//	for each block    end (revision uint64, time uint64), length uint32, checksum uint32
//	checksum uint32   of the header
//	for each block    its events as one Zstandard frame
const (
	magic          = "TLYH\x01"
	headerBytesMax = 5 + 16 + 4 + segmentBlocksMax*24 + 4
)

var errCorrupt = errors.New("the file is corrupt, or of a newer version")

// An extent is the place of a block in its file.
type extent struct {
	end            mark
	offset, length int64
	checksum       uint32
}

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

func appendMark(data []byte, m mark) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(data, m[revision]), m[timeMs])
}

// encode returns the file of a segment in memory.
func (s *segment) encode(encoder *zstd.Encoder) []byte {
	header := binary.BigEndian.AppendUint32(appendMark([]byte(magic), s.from), uint32(len(s.blocks)))
	frames := make([]byte, 0, s.size/2)
	for _, b := range s.blocks {
		start := len(frames)
		frames = encoder.EncodeAll(b.events, frames)
		header = binary.BigEndian.AppendUint32(appendMark(header, b.end), uint32(len(frames)-start))
		header = binary.BigEndian.AppendUint32(header, checksum(frames[start:]))
	}
	return slices.Concat(binary.BigEndian.AppendUint32(header, checksum(header)), frames)
}

// decodeHeader returns the extents in the beginning of the segment's file. They lie within its size.
func (s *segment) decodeHeader(data []byte) ([]extent, error) {
	r := wire.Reader[[]byte]{Data: data}
	valid := string(r.Take(uint64(len(magic)))) == magic && mark{r.Uint64(), r.Uint64()} == s.from
	extents := make([]extent, min(r.Uint32(), segmentBlocksMax))
	offset, before := int64(r.At+len(extents)*24+4), s.from
	for i := range extents {
		e := extent{end: mark{r.Uint64(), r.Uint64()}, offset: offset, length: int64(r.Uint32()), checksum: r.Uint32()}
		valid = valid && e.end[revision] > before[revision]
		extents[i], offset, before = e, offset+e.length, e.end
	}
	sum := checksum(data[:r.At])
	if !valid || r.Uint32() != sum || r.Err != nil || len(extents) == 0 || before != s.to || offset != s.size {
		return nil, errCorrupt
	}
	return extents, nil
}

// verify returns errCorrupt unless content is the intact file of the segment.
func (s *segment) verify(content []byte) error {
	extents, err := s.decodeHeader(content)
	if int64(len(content)) != s.size || slices.ContainsFunc(extents, func(e extent) bool { return checksum(content[e.offset:][:e.length]) != e.checksum }) {
		return errCorrupt
	}
	return err
}
