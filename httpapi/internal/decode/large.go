package decode

import (
	"bytes"
	"io"

	"tally/counter"
)

// ReadLarge continues to read a body that has begun, until it has size bytes or the source ends. It
// doubles the buffer whenever that is full, and first passes the additional bytes to charge. A client that
// only announces a large body is therefore charged at most twice what it has sent. The first charge
// includes the bytes that the body already has.
//
// If charge refuses, ReadLarge frees all but those first bytes, so the caller can release the charges
// at once. err is the error of the source, and never io.EOF.
func (b *Body) ReadLarge(source io.Reader, size int64, charge func(bytes int64) *counter.Error) (refusal *counter.Error, err error) {
	start := b.Len()
	for charged := int64(0); charged < size && int64(b.Len()) >= charged && err == nil; {
		next := min(2*int64(b.Len()), size)
		if refusal := charge(next - charged); refusal != nil {
			b.Truncate(start)
			b.reallocate(start)
			return refusal, nil
		}
		charged = next
		if needed := int(charged) + bytes.MinRead; b.Cap() < needed { // otherwise ReadFrom would grow the buffer
			b.reallocate(needed)
		}
		b.limited = io.LimitedReader{R: source, N: charged - int64(b.Len())}
		_, err = b.ReadFrom(&b.limited)
	}
	return nil, err
}

// ReadLargeRequest is ReadLarge for the body of an HTTP request.
func (b *Body) ReadLargeRequest(source io.Reader, size int64, charge func(bytes int64) *counter.Error) *counter.Error {
	refusal, err := b.ReadLarge(source, size, charge)
	if err != nil {
		return incomplete(err)
	}
	return refusal
}

// reallocate moves the body to a buffer of exactly this capacity. Grow could allocate twice as much.
func (b *Body) reallocate(capacity int) {
	b.Buffer = *bytes.NewBuffer(append(make([]byte, 0, capacity), b.Bytes()...))
}
