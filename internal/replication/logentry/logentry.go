// Package logentry encodes the entries of the Raft log, in log.bolt and between nodes.
package logentry

import (
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"
)

// An entry is encoded as
//
//	 0       8      16          24     25          29                33
//	+-------+------+-----------+------+-----------+-----------------+------+------------+
//	| index | term | appended  | type | data size | extensions size | data | extensions |
//	+-------+------+-----------+------+-----------+-----------------+------+------------+
//
// Numbers are big endian. appended is when the leader appended the entry, in nanoseconds
// since 1970, or 0 if unknown.

// HeaderBytes is the size of an entry without data and extensions.
const HeaderBytes = 33

// Append appends the encoded entry to dst.
func Append(dst []byte, e *raft.Log) []byte {
	appended := int64(0)
	if !e.AppendedAt.IsZero() {
		appended = e.AppendedAt.UnixNano()
	}
	dst = binary.BigEndian.AppendUint64(dst, e.Index)
	dst = binary.BigEndian.AppendUint64(dst, e.Term)
	dst = binary.BigEndian.AppendUint64(dst, uint64(appended))
	dst = append(dst, byte(e.Type))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(e.Data)))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(e.Extensions)))
	return append(append(dst, e.Data...), e.Extensions...)
}

// Decode returns the first entry in encoded and the bytes after it, or false if encoded is
// too short. The entry uses the memory of encoded.
func Decode(encoded []byte) (e raft.Log, rest []byte, ok bool) {
	if len(encoded) < HeaderBytes {
		return raft.Log{}, nil, false
	}
	header, rest := encoded[:HeaderBytes], encoded[HeaderBytes:]
	data, extensions := int(binary.BigEndian.Uint32(header[25:])), int(binary.BigEndian.Uint32(header[29:]))
	if data+extensions > len(rest) {
		return raft.Log{}, nil, false
	}
	e = raft.Log{
		Index:      binary.BigEndian.Uint64(header),
		Term:       binary.BigEndian.Uint64(header[8:]),
		Type:       raft.LogType(header[24]),
		Data:       part(rest, 0, data),
		Extensions: part(rest, data, data+extensions),
	}
	if appended := int64(binary.BigEndian.Uint64(header[16:])); appended != 0 {
		e.AppendedAt = time.Unix(0, appended)
	}
	return e, rest[data+extensions:], true
}

// part returns data[start:end], or nil if that is empty. Appending to it leaves the rest of
// data unchanged.
func part(data []byte, start, end int) []byte {
	if start == end {
		return nil
	}
	return data[start:end:end]
}
