package rafttransport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"tally/internal/encoding/wire"
	"tally/internal/replication/logentry"
	"tally/internal/replication/peer"
)

// An entries connection carries AppendEntries RPCs (Raft paper, figure 2), including heartbeats.
// The dialing node sends requests, and the other node answers them in order. Each message begins with
// a 4-byte length.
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
// While a request arrives slowly, messages with the single byte 3 report its progress.
//
// Numbers are big-endian. This encoding replaces the library's reflection-based MessagePack, which
// accounts for 5% of the CPU time per change.
const (
	lengthBytes = 4

	replyAnswer   = 1
	replyError    = 2
	replyProgress = 3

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
	d := wire.Reader[[]byte]{Data: message}
	r := &raft.AppendEntriesRequest{}
	r.ProtocolVersion = raft.ProtocolVersion(d.Byte())
	r.Term = d.Uint64()
	r.PrevLogEntry = d.Uint64()
	r.PrevLogTerm = d.Uint64()
	r.LeaderCommitIndex = d.Uint64()
	count := int(d.Uint32())
	r.ID, r.Addr = readName(&d), readName(&d)
	rest := message[d.At:]
	if d.Err != nil || count > len(rest)/logentry.HeaderBytes {
		return nil, errMalformed
	}
	if count > 0 {
		r.Entries = make([]*raft.Log, count)
	}
	entries := make([]raft.Log, count)
	for i := range entries {
		var ok bool
		if entries[i], rest, ok = logentry.Decode(rest); !ok {
			return nil, errMalformed
		}
		r.Entries[i] = &entries[i]
	}
	if len(rest) > 0 {
		return nil, errMalformed
	}
	return r, nil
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
	d := wire.Reader[[]byte]{Data: message}
	switch d.Byte() {
	case replyAnswer:
	case replyError:
		return &remoteError{string(message[d.At:])}
	default:
		return errMalformed
	}
	answer.ProtocolVersion = raft.ProtocolVersion(d.Byte())
	flags := d.Byte()
	answer.Success = flags&flagSuccess != 0
	answer.NoRetryBackoff = flags&flagNoRetryBackoff != 0
	answer.Term = d.Uint64()
	answer.LastLog = d.Uint64()
	answer.ID, answer.Addr = readName(&d), readName(&d)
	if d.End() != nil {
		return errMalformed
	}
	return nil
}

func encodeProgress() []byte { return setLength([]byte{lengthBytes: replyProgress}) }

func isProgress(message []byte) bool { return len(message) == 1 && message[0] == replyProgress }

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

// readName returns the next name, or nil if it is empty.
func readName(d *wire.Reader[[]byte]) []byte {
	if name := d.ShortText(); len(name) > 0 {
		return slices.Clip(name) // so that append cannot overwrite the next field
	}
	return nil
}
