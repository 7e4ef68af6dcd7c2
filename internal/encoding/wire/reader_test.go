package wire_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"testing"

	"tally/internal/encoding/wire"
)

type fields struct {
	byte        byte
	uint32      uint32
	uint64      uint64
	uvarint     uint64
	varint      int64
	text, short string
	count       int
	elements    string
}

func read[T string | []byte](data T) (fields, error) {
	r := wire.Reader[T]{Data: data}
	f := fields{byte: r.Byte(), uint32: r.Uint32(), uint64: r.Uint64(), uvarint: r.Uvarint(), varint: r.Varint(),
		text: string(r.Text()), short: string(r.ShortText()), count: r.Count(2)}
	f.elements = string(r.Take(2 * uint64(f.count)))
	return f, r.End()
}

func (f fields) encoded() []byte {
	data := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32([]byte{f.byte}, f.uint32), f.uint64)
	data = binary.AppendVarint(binary.AppendUvarint(data, f.uvarint), f.varint)
	data = wire.AppendText(data, f.text)
	data = append(binary.BigEndian.AppendUint16(data, uint16(len(f.short))), f.short...)
	return append(binary.AppendUvarint(data, uint64(f.count)), f.elements...)
}

func someFields() fields {
	return fields{1, 0x02030405, 0x060708090a0b0c0d, math.MaxUint64, math.MinInt64, "likes", string(make([]byte, 258)), 2, "aabb"}
}

func TestOnlyTheWholeMessageIsAccepted(t *testing.T) {
	data := someFields().encoded()
	if got, err := read(data); err != nil || got != someFields() {
		t.Errorf("got %+v, %v", got, err)
	}
	for length := range data {
		if _, err := read(data[:length]); err == nil {
			t.Errorf("%d of %d bytes are accepted", length, len(data))
		}
	}
	if _, err := read(append(data, 0)); err == nil {
		t.Error("a byte too many is accepted")
	}
}

func TestTheFirstFailureStays(t *testing.T) {
	first := errors.New("first")
	r := wire.Reader[string]{Data: "\x01\x01\x01\x01\x01\x01\x01\x01"}
	r.Fail(first)
	if r.Byte() != 0 || r.Uint32() != 0 || r.Uint64() != 0 || r.Varint() != 0 || r.Text() != "" || r.ShortText() != "" || r.Count(1) != 0 {
		t.Error("a value is read after a failure")
	}
	if err := r.End(); err != first {
		t.Errorf("End() = %v, want %v", err, first)
	}
}

func TestCountRefusesMoreElementsThanFit(t *testing.T) {
	r := wire.Reader[string]{Data: "\x03aabbc"}
	if count := r.Count(2); count != 0 || r.Err == nil {
		t.Errorf("Count(2) = %d, %v", count, r.Err)
	}
}

// FuzzReader compares the reader with encoding/binary, and strings with byte slices.
func FuzzReader(f *testing.F) {
	f.Add(someFields().encoded())
	f.Add([]byte{0x81, 0x00})                        // padded
	f.Add([]byte{0x81})                              // cut off
	f.Add(append(bytes.Repeat([]byte{0xff}, 9), 2))  // 65 bits
	f.Add(append(bytes.Repeat([]byte{0x80}, 10), 0)) // 11 bytes
	f.Add(binary.AppendUvarint(nil, math.MaxUint64))
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := read(data)
		if same, errOfString := read(string(data)); same != got || (err == nil) != (errOfString == nil) {
			t.Errorf("from bytes: %+v, %v; from a string: %+v, %v", got, err, same, errOfString)
		}
		if err == nil && !bytes.Equal(got.encoded(), data) {
			t.Errorf("%+v is encoded as %x", got, got.encoded())
		}
		want, size := binary.Uvarint(data)
		for _, padding := range []bool{false, true} {
			r := wire.Reader[[]byte]{Data: data, AllowPadding: padding}
			value := r.Uvarint()
			valid := size > 0 && (padding || size == len(binary.AppendUvarint(nil, want)))
			if valid != (r.Err == nil) || valid && (value != want || r.At != size) {
				t.Errorf("with padding %t: %d in %d bytes, %v; want %d in %d bytes", padding, value, r.At, r.Err, want, size)
			}
		}
	})
}
