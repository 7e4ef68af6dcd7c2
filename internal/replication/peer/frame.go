package peer

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
)

// After the handshake, a call connection carries frames in both directions. Requests go from the
// side that dialed to the side that accepted; replies and errors come back in any order.
//
//	 0        4      5        6                14               18
//	+--------+------+--------+----------------+----------------+---------
//	| length | kind | method | id             | timeout, ms    | payload
//	+--------+------+--------+----------------+----------------+---------
//
//	length:  number of bytes after this field, 14 to 14 + 4 MiB
//	kind:    1 request, 2 reply, 3 error, 4 ping, 5 pong
//	method:  of a request; in an error 1 unknown method, 2 too many unanswered
//	         calls, 3 the reply is too large; otherwise 0
//	id:      chosen by the caller; the reply or error has the same
//	timeout: of a request, how long the caller still waits, 0 if it has no
//	         deadline; otherwise 0
//
// Numbers are big endian. There is no checksum: TCP has one, and commands have
// their own.
const (
	frameLengthBytes = 4
	frameFixedBytes  = 14 // header size, excluding the length field
	frameHeaderBytes = frameLengthBytes + frameFixedBytes

	// PayloadBytesMax bounds the payload of a request and of a reply.
	PayloadBytesMax = 4 << 20
)

type frameKind uint8

const (
	frameRequest frameKind = 1
	frameReply   frameKind = 2
	frameError   frameKind = 3
	framePing    frameKind = 4
	framePong    frameKind = 5
)

// Error codes, sent in the method field of an error frame.
const (
	failUnknownMethod Method = 1
	failBusy          Method = 2
	failReplyTooLarge Method = 3
)

type frame struct {
	kind      frameKind
	method    Method
	id        uint64
	timeoutMs uint32
	payload   []byte
}

// appendFrame appends an encoded frame to dst.
func appendFrame(dst []byte, f frame) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(frameFixedBytes+len(f.payload)))
	dst = append(dst, byte(f.kind), byte(f.method))
	dst = binary.BigEndian.AppendUint64(dst, f.id)
	dst = binary.BigEndian.AppendUint32(dst, f.timeoutMs)
	return append(dst, f.payload...)
}

// readFrame reads one frame. The payload is newly allocated, nil if empty. After an error the
// connection cannot be used.
func readFrame(r *bufio.Reader) (frame, error) {
	header, err := r.Peek(frameHeaderBytes)
	if err != nil {
		if err == io.EOF && len(header) > 0 {
			err = io.ErrUnexpectedEOF
		}
		return frame{}, err
	}
	length := binary.BigEndian.Uint32(header)
	if length < frameFixedBytes || length > frameFixedBytes+PayloadBytesMax {
		return frame{}, fmt.Errorf("peer: a frame of %d bytes", length)
	}
	f := frame{
		kind:      frameKind(header[4]),
		method:    Method(header[5]),
		id:        binary.BigEndian.Uint64(header[6:]),
		timeoutMs: binary.BigEndian.Uint32(header[14:]),
	}
	if f.kind < frameRequest || f.kind > framePong {
		return frame{}, fmt.Errorf("peer: a frame of kind %d", f.kind)
	}
	if _, err := r.Discard(frameHeaderBytes); err != nil {
		return frame{}, err
	}
	if length == frameFixedBytes {
		return f, nil
	}
	if f.payload, err = ReadBytes(r, int(length-frameFixedBytes)); err != nil {
		return frame{}, err
	}
	return f, nil
}

// frameID and frameLength return the ID and the length of the first frame in a buffer of the
// outbox.
func frameID(data []byte) uint64  { return binary.BigEndian.Uint64(data[6:]) }
func frameLength(data []byte) int { return frameLengthBytes + int(binary.BigEndian.Uint32(data)) }

// readAheadBytesMax is how much memory ReadBytes allocates before any byte has arrived.
const readAheadBytesMax = 64 << 10

// ReadBytes reads n bytes. It allocates memory as they arrive, because n comes from the peer and
// cannot be trusted.
func ReadBytes(r io.Reader, n int) ([]byte, error) {
	data := make([]byte, min(n, readAheadBytesMax))
	for read := 0; ; {
		if _, err := io.ReadFull(r, data[read:]); err == io.EOF {
			return nil, io.ErrUnexpectedEOF
		} else if err != nil {
			return nil, err
		}
		if len(data) == n {
			return data, nil
		}
		read = len(data)
		data = append(data, make([]byte, min(read, n-read))...)
	}
}
