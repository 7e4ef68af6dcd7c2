// Package wire reads the numbers and texts of Tally's binary formats:
//
//	uvarint      unsigned LEB128 of a uint64, in as few bytes as it takes
//	varint       uvarint of the zigzag of an int64: 0, -1, 1, -2, ... as 0, 1, 2, 3, ...
//	text         uvarint length, then that many bytes
//	short text   2 bytes of length, big-endian, then that many bytes
//	uint32, uint64, int64   fixed size, big-endian
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

var errEnds = errors.New("it is cut off")

// Reader decodes values from Data. After the first error it returns zero values, so callers need to
// check Err only at the end. Any length used for an allocation must be read with Count. Texts are
// parts of Data, and keep all of it in memory.
type Reader[T string | []byte] struct {
	Data T
	At   int   // offset of the next byte
	Err  error // the first failure
	// AllowPadding accepts varints that have more bytes than they need. Without it each number has
	// exactly one encoding, so that equal content has equal bytes.
	AllowPadding bool
}

// Fail records err unless there was an earlier failure, and skips the rest of Data.
func (r *Reader[T]) Fail(err error) {
	if r.Err == nil {
		r.Err = err
	}
	r.At = len(r.Data)
}

// Failf is like Fail, with the arguments of fmt.Errorf.
func (r *Reader[T]) Failf(format string, arguments ...any) {
	// Callers continue after a failure, so format only the first error.
	if r.Err == nil {
		r.Fail(fmt.Errorf(format, arguments...))
	}
}

// Remaining returns the number of unread bytes.
func (r *Reader[T]) Remaining() int { return len(r.Data) - r.At }

// Take reads n bytes.
func (r *Reader[T]) Take(n uint64) (taken T) {
	if n > uint64(len(r.Data)-r.At) {
		r.Fail(errEnds)
		return taken
	}
	r.At += int(n)
	return r.Data[r.At-int(n) : r.At]
}

// Byte reads one byte.
func (r *Reader[T]) Byte() byte {
	if r.At >= len(r.Data) {
		r.Fail(errEnds)
		return 0
	}
	r.At++
	return r.Data[r.At-1]
}

// Uint32 reads 4 bytes.
func (r *Reader[T]) Uint32() uint32 {
	if b := r.Take(4); len(b) == 4 {
		return binary.BigEndian.Uint32([]byte(b))
	}
	return 0
}

// Uint64 reads 8 bytes.
func (r *Reader[T]) Uint64() uint64 {
	if b := r.Take(8); len(b) == 8 {
		return binary.BigEndian.Uint64([]byte(b))
	}
	return 0
}

// Uvarint reads a uvarint.
func (r *Reader[T]) Uvarint() uint64 {
	if r.At < len(r.Data) && r.Data[r.At] < 0x80 { // fast path for one-byte values
		r.At++
		return uint64(r.Data[r.At-1])
	}
	value, next := UvarintAt(r.Data, r.At)
	if next < 0 || r.Data[next-1] == 0 && !r.AllowPadding {
		r.Failf("there is no varint at byte %d", r.At)
		return 0
	}
	r.At = next
	return value
}

// Varint reads a varint.
func (r *Reader[T]) Varint() int64 { return Unzigzag(r.Uvarint()) }

// Text reads a text.
func (r *Reader[T]) Text() T { return r.Take(r.Uvarint()) }

// ShortText reads a short text.
func (r *Reader[T]) ShortText() T { return r.Take(uint64(r.Byte())<<8 | uint64(r.Byte())) }

// Count reads the number of elements that follow. Each needs at least elementBytesMin bytes.
// Numbers that are too large for the remaining bytes are refused, so that malicious input
// cannot make the caller allocate much memory.
func (r *Reader[T]) Count(elementBytesMin int) int {
	count := r.Uvarint()
	if count > uint64(r.Remaining()/elementBytesMin) {
		r.Failf("%d elements are announced and %d bytes are left", count, r.Remaining())
		return 0
	}
	return int(count)
}

// End returns the first failure, or an error if bytes remain.
func (r *Reader[T]) End() error {
	if r.Err == nil && r.Remaining() > 0 {
		r.Failf("%d bytes are left over", r.Remaining())
	}
	return r.Err
}

// AppendText appends what Reader.Text reads.
func AppendText[T string | []byte](dst []byte, text T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// UvarintAt reads the uvarint at data[at] and returns the offset after it, or -1 if it is cut off
// or overflows. It accepts padding.
func UvarintAt[T string | []byte](data T, at int) (value uint64, next int) {
	for shift := uint(0); shift < 64 && at < len(data); shift += 7 {
		b := data[at]
		at++
		if b >= 0x80 {
			value |= uint64(b&0x7f) << shift
			continue
		}
		if shift == 63 && b > 1 {
			return 0, -1
		}
		return value | uint64(b)<<shift, at
	}
	return 0, -1
}

// Unzigzag returns the varint that has the same bytes as the uvarint value.
func Unzigzag(value uint64) int64 { return int64(value>>1) ^ -int64(value&1) }
