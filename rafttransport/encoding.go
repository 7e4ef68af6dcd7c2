package rafttransport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"tally/internal/logentry"
	"tally/peer"
)

// An entries connection carries AppendEntries RPCs (Raft paper, figure 2), including heartbeats.
// The dialing node sends one request at a time and waits for the reply. Each message begins with a
// 4-byte length.
//
// A request, followed by its entries (package logentry):
//
//	 0         1      9                17              25       33      37
//	+---------+------+----------------+---------------+--------+-------+----+---------+
//	| version | term | previous index | previous term | commit | count | id | address |
//	+---------+------+----------------+---------------+--------+-------+----+---------+
//
//	version:     of Raft's protocol, as in the library's messages
//	count:       number of entries
//	id, address: both the ID of the sender, each after its length (2 bytes)
//
// A reply is one of these two:
//
//	 0   1         2       3      11         19
//	+---+---------+-------+------+----------+----+---------+      +---+------------+
//	| 1 | version | flags | term | last log | id | address |      | 2 | error text |
//	+---+---------+-------+------+----------+----+---------+      +---+------------+
//
//	flags:       1 success, 2 no need to wait before the next request
//	last log:    in a rejection, the PrevLogEntry to try next; see suggestPrevious
//
// Numbers are big-endian. This encoding replaces the library's reflection-based MessagePack, which
// accounts for 5% of the CPU time per change.
const (
	lengthBytes = 4

	replyAnswer = 1
	replyError  = 2

	flagSuccess        = 1
	flagNoRetryBackoff = 2

	// messageBytesMax limits the length of a message. It allows for one entry of the maximum size,
	// plus headers and node IDs.
	messageBytesMax = peer.PayloadBytesMax + 64<<10
)

var errMalformed = errors.New("a malformed message for Raft")

// remoteError is an error that Raft on the other node returned. The connection can still
// be used.
type remoteError struct{ text string }

func (e *remoteError) Error() string { return e.text }

// encodeRequest returns the encoding of r, reusing the memory of buffer.
func encodeRequest(buffer []byte, r *raft.AppendEntriesRequest) ([]byte, error) {
	data := append(buffer[:0], make([]byte, lengthBytes)...)
	data = append(data, byte(r.ProtocolVersion))
	data = binary.BigEndian.AppendUint64(data, r.Term)
	data = binary.BigEndian.AppendUint64(data, r.PrevLogEntry)
	data = binary.BigEndian.AppendUint64(data, r.PrevLogTerm)
	data = binary.BigEndian.AppendUint64(data, r.LeaderCommitIndex)
	data = binary.BigEndian.AppendUint32(data, uint32(len(r.Entries)))
	data = appendName(appendName(data, r.ID), r.Addr)
	for _, e := range r.Entries {
		data = logentry.Append(data, e)
	}
	if len(data) > messageBytesMax {
		return nil, fmt.Errorf("a request of Raft has %d bytes, at most %d are allowed", len(data), messageBytesMax)
	}
	return setLength(data), nil
}

// decodeRequest returns the request in a message. Its entries share the message's memory.
func decodeRequest(message []byte) (*raft.AppendEntriesRequest, error) {
	d := decoder{rest: message}
	r := &raft.AppendEntriesRequest{}
	r.ProtocolVersion = raft.ProtocolVersion(d.byte())
	r.Term = d.uint64()
	r.PrevLogEntry = d.uint64()
	r.PrevLogTerm = d.uint64()
	r.LeaderCommitIndex = d.uint64()
	count := int(d.uint32())
	r.ID, r.Addr = d.name(), d.name()
	if d.failed || count > len(d.rest)/logentry.HeaderBytes {
		return nil, errMalformed
	}
	if count > 0 {
		r.Entries = make([]*raft.Log, count)
	}
	entries := make([]raft.Log, count)
	for i := range entries {
		var ok bool
		if entries[i], d.rest, ok = logentry.Decode(d.rest); !ok {
			return nil, errMalformed
		}
		r.Entries[i] = &entries[i]
	}
	return r, d.end()
}

// encodeReply returns the encoding of reply, reusing the memory of buffer.
func encodeReply(buffer []byte, reply raft.RPCResponse) []byte {
	data := append(buffer[:0], make([]byte, lengthBytes)...)
	answer, ok := reply.Response.(*raft.AppendEntriesResponse)
	switch {
	case reply.Error != nil:
		return setLength(append(append(data, replyError), reply.Error.Error()...))
	case !ok:
		return setLength(fmt.Appendf(append(data, replyError), "Raft answered with %T", reply.Response))
	}
	flags := byte(0)
	if answer.Success {
		flags |= flagSuccess
	}
	if answer.NoRetryBackoff {
		flags |= flagNoRetryBackoff
	}
	data = append(data, replyAnswer, byte(answer.ProtocolVersion), flags)
	data = binary.BigEndian.AppendUint64(data, answer.Term)
	data = binary.BigEndian.AppendUint64(data, answer.LastLog)
	return setLength(appendName(appendName(data, answer.ID), answer.Addr))
}

// decodeReply decodes message into answer. It returns a *remoteError if the peer replied with an
// error.
func decodeReply(message []byte, answer *raft.AppendEntriesResponse) error {
	d := decoder{rest: message}
	switch d.byte() {
	case replyAnswer:
	case replyError:
		return &remoteError{string(d.rest)}
	default:
		return errMalformed
	}
	answer.ProtocolVersion = raft.ProtocolVersion(d.byte())
	flags := d.byte()
	answer.Success = flags&flagSuccess != 0
	answer.NoRetryBackoff = flags&flagNoRetryBackoff != 0
	answer.Term = d.uint64()
	answer.LastLog = d.uint64()
	answer.ID, answer.Addr = d.name(), d.name()
	return d.end()
}

func appendName(data, name []byte) []byte {
	return append(binary.BigEndian.AppendUint16(data, uint16(len(name))), name...)
}

// setLength writes the length of a message into its first bytes.
func setLength(data []byte) []byte {
	binary.BigEndian.PutUint32(data, uint32(len(data)-lengthBytes))
	return data
}

// readMessage returns the next message, without its length.
func readMessage(r *bufio.Reader) ([]byte, error) {
	var length [lengthBytes]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(length[:])
	if n > messageBytesMax {
		return nil, fmt.Errorf("%w: it has %d bytes, at most %d are allowed", errMalformed, n, messageBytesMax)
	}
	return peer.ReadBytes(r, int(n))
}

// decoder reads the fields of a message. If the message is too short for one, that field
// and all after it are zero, and end returns an error.
type decoder struct {
	rest   []byte
	failed bool
}

// take returns the next n bytes, or nil if n is 0 or the message is too short.
func (d *decoder) take(n int) []byte {
	if n > len(d.rest) {
		d.rest, d.failed = nil, true
	}
	if n == 0 || d.failed {
		return nil
	}
	taken := d.rest[:n:n] // clip the capacity, so that append cannot overwrite the next field
	d.rest = d.rest[n:]
	return taken
}

func (d *decoder) byte() byte {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *decoder) uint32() uint32 {
	if b := d.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (d *decoder) uint64() uint64 {
	if b := d.take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func (d *decoder) name() []byte {
	if b := d.take(2); b != nil {
		return d.take(int(binary.BigEndian.Uint16(b)))
	}
	return nil
}

// end returns an error unless the message was read exactly to its end.
func (d *decoder) end() error {
	if d.failed || len(d.rest) > 0 {
		return errMalformed
	}
	return nil
}
