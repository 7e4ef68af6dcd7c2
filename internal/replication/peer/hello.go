package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"

	"tally/internal/encoding/wire"
)

// Hello is the handshake message with which a node identifies itself.
type Hello struct {
	NodeID       string
	Incarnation  string // random ID of the data directory
	ClusterID    string // empty until the node belongs to a cluster
	PeerAddr     string // where other nodes reach this port, host:port
	HTTPURL      string // where clients reach the node
	HighestLevel uint8  // the highest cluster level that the node's build supports
	Progress            // state of the node's data when the process started
	Protocol     uint8  // the highest version of the peer protocol that the node speaks
	Claim        Claim  // set only by IdentifyWith, and in the answer to an Identify from another cluster
}

// Claim is what a node tells a node of another cluster, which decides from it whether its own cluster was
// replaced. The zero value claims nothing.
type Claim struct {
	Replaces string // the short IDs of the clusters that the sender's replaces, with commas between them
	Exact    bool   // the operator has chosen each of these IDs; release 0.25.0 has added inherited ones
	New      bool   // the sender has never served, so Replaces stops no node yet
	Idle     bool   // the sender is stopped, or its cluster has no leader
	Index    uint64 // of the last log entry, which shows the later of two restored clusters
}

// The bits of a claim's flags.
const (
	claimNew = 1 << iota
	claimIdle
	claimExact
)

// The size of the unused bytes in a claim, and of all that precedes its flags.
const (
	claimUnusedBytes = 5
	claimBytes       = 8 + claimUnusedBytes
)

const (
	// Protocol is the Hello.Protocol of this build.
	Protocol = 2
	// ProtocolMin is the lowest one that this build works with. Releases before 0.24.0 send 1 or none.
	ProtocolMin = 2
)

// Progress describes how recent a node's data is. It never goes backwards, even after a crash or
// power loss.
type Progress struct {
	StartID string `json:"startId"` // random, new at each start of the process
	Starts  uint64 `json:"starts"`  // number of starts with this data
	Term    uint64 `json:"term"`    // Raft term
	Index   uint64 `json:"index"`   // last log index in a Hello, else the applied index
}

// A connection begins with three messages. The side that dialed sends its hello. The other
// side accepts with its own hello, or refuses. The first side confirms, or refuses.
//
//	 0               4      5      6         8              8+n      12+n
//	+---------------+------+------+---------+----- ... -----+---------+
//	| magic "TLYp"  | type | kind | n       | body          | CRC-32C |
//	+---------------+------+------+---------+----- ... -----+---------+
//
//	type 1 hello, 2 accepted: the hello as below
//	type 3 refused:           a string, the reason
//	type 4 confirmed:         no body
//	type 5 outdated:          refused, because the other node's data is an older copy:
//	                          the reason as a string, and the hello of the node that
//	                          refuses
//	type 6 removed:           refused, because the other node was removed: the reason
//	kind 2 calls:             frames follow (frame.go)
//	kind 4 identify:          nothing follows the second message
//	any other kind:           the bytes of a stream follow (stream.go)
//
//	+----+----+----+----+----+----+---------------+--------+------+-------+
//	| s  | s  | s  | s  | s  | s  | highest level | starts | term | index |    s: length u16, bytes
//	|    |    |    |    |    |    | byte          | u64    | u64  | u64   |
//	+----+----+----+----+----+----+---------------+--------+------+-------+
//	node ID, incarnation, start ID, cluster ID, peer address, HTTP URL
//
// A byte with the protocol follows, and then a claim, unless they are zero:
//
//	+----------+-------+---------+------------------------------+----------+
//	| protocol | index | unused  | flags                        | replaces |
//	| byte     | u64   | 5 bytes | byte: 1 new, 2 idle, 4 exact | s        |
//	+----------+-------+---------+------------------------------+----------+
//
// The last two fields are left out if both are zero.
//
// Numbers are big endian. The CRC covers everything before it. These layouts are the same at
// every cluster level, so that all builds can refuse each other with a reason. A newer build may
// add fields at the end of a hello, which older ones ignore.
const (
	messageMagic       = "TLYp"
	messageHeaderBytes = 8
	messageBytesMax    = 4096
	messageBodyMax     = messageBytesMax - messageHeaderBytes - crc32.Size
	refusalReasonBytes = 1024 // longer reasons are cut

	tlsHandshake = 0x16 // the first byte of a TLS connection
)

type messageType uint8

const (
	typeHello     messageType = 1
	typeAccepted  messageType = 2
	typeRefused   messageType = 3
	typeConfirmed messageType = 4
	typeOutdated  messageType = 5
	typeRemoved   messageType = 6
)

// errGarbage means that the other side does not speak this protocol. The connection is
// closed without an answer.
var errGarbage = errors.New("not a peer hello")

// message is one of the messages at the start of a connection.
type message struct {
	typ  messageType
	kind StreamKind
	body []byte
}

func (m message) encode() ([]byte, error) {
	if len(m.body) > messageBodyMax {
		return nil, fmt.Errorf("peer: the hello has %d bytes, at most %d are allowed", len(m.body), messageBodyMax)
	}
	data := make([]byte, 0, messageHeaderBytes+len(m.body)+crc32.Size)
	data = append(data, messageMagic...)
	data = append(data, byte(m.typ), byte(m.kind))
	data = binary.BigEndian.AppendUint16(data, uint16(len(m.body)))
	data = append(data, m.body...)
	return binary.BigEndian.AppendUint32(data, checksum(data)), nil
}

// readMessage reads exactly one message, without reading ahead into the stream that follows. It
// does not check the type or kind.
func readMessage(r io.Reader) (message, error) {
	data := make([]byte, messageHeaderBytes, 256)
	if _, err := io.ReadFull(r, data); err != nil {
		return message{}, err
	}
	if data[0] == tlsHandshake {
		return message{}, fmt.Errorf("%w: the other side uses TLS, and this node does not; start all nodes with the --peer-tls flags, or none", errGarbage)
	}
	if string(data[:4]) != messageMagic {
		return message{}, fmt.Errorf("%w: it begins with %q", errGarbage, data[:4])
	}
	n := int(binary.BigEndian.Uint16(data[6:]))
	if n > messageBodyMax {
		return message{}, fmt.Errorf("%w: its body has %d bytes, at most %d are allowed", errGarbage, n, messageBodyMax)
	}
	data = append(data, make([]byte, n+crc32.Size)...)
	if _, err := io.ReadFull(r, data[messageHeaderBytes:]); err != nil {
		return message{}, err
	}
	covered, sum := data[:messageHeaderBytes+n], data[messageHeaderBytes+n:]
	if binary.BigEndian.Uint32(sum) != checksum(covered) {
		return message{}, fmt.Errorf("%w: its checksum is wrong", errGarbage)
	}
	return message{
		typ:  messageType(data[4]),
		kind: StreamKind(data[5]),
		body: covered[messageHeaderBytes:],
	}, nil
}

// appendTo appends the hello. If a string is too long for its length field, message.encode fails.
func (h Hello) appendTo(dst []byte) []byte {
	for _, s := range []string{h.NodeID, h.Incarnation, h.StartID, h.ClusterID, h.PeerAddr, h.HTTPURL} {
		dst = appendString(dst, s)
	}
	dst = append(dst, h.HighestLevel)
	for _, number := range []uint64{h.Starts, h.Term, h.Index} {
		dst = binary.BigEndian.AppendUint64(dst, number)
	}
	hasClaim := h.Claim != Claim{}
	if h.Protocol > 0 || hasClaim {
		dst = append(dst, h.Protocol)
	}
	if hasClaim {
		dst = h.Claim.appendTo(dst)
	}
	return dst
}

func (c Claim) appendTo(dst []byte) []byte {
	dst = append(binary.BigEndian.AppendUint64(dst, c.Index), make([]byte, claimUnusedBytes)...)
	var flags byte
	if c.New {
		flags |= claimNew
	}
	if c.Idle {
		flags |= claimIdle
	}
	if c.Exact {
		flags |= claimExact
	}
	if flags == 0 && c.Replaces == "" {
		return dst
	}
	return appendString(append(dst, flags), c.Replaces)
}

func decodeHello(body []byte) (Hello, error) {
	var h Hello
	r := wire.Reader[[]byte]{Data: body}
	for _, field := range []*string{&h.NodeID, &h.Incarnation, &h.StartID, &h.ClusterID, &h.PeerAddr, &h.HTTPURL} {
		*field = string(r.ShortText())
	}
	h.HighestLevel, h.Starts, h.Term, h.Index = r.Byte(), r.Uint64(), r.Uint64(), r.Uint64()
	if r.Err != nil {
		return Hello{}, fmt.Errorf("%w: its body is cut short", errGarbage)
	}
	if r.At < len(body) {
		h.Protocol = r.Byte()
	}
	if r.Remaining() >= claimBytes {
		h.Claim.Index = r.Uint64()
		r.At += claimUnusedBytes
		if flags, replaces := r.Byte(), r.ShortText(); r.Err == nil {
			h.Claim.New, h.Claim.Idle, h.Claim.Exact = flags&claimNew != 0, flags&claimIdle != 0, flags&claimExact != 0
			h.Claim.Replaces = string(replaces)
		}
	}
	return h, nil
}

func encodeReason(reason string) []byte {
	if len(reason) > refusalReasonBytes {
		reason = strings.ToValidUTF8(reason[:refusalReasonBytes], "")
	}
	return appendString(nil, reason)
}

func decodeReason(body []byte) (string, error) {
	r := wire.Reader[[]byte]{Data: body}
	reason := string(r.ShortText())
	if r.End() != nil {
		return "", fmt.Errorf("%w: its reason is cut short", errGarbage)
	}
	return strings.ToValidUTF8(reason, "\uFFFD"), nil
}

// decodeOutdated reads the body of a typeOutdated message.
func decodeOutdated(body []byte) (reason string, from Hello, err error) {
	r := wire.Reader[[]byte]{Data: body}
	if reason = string(r.ShortText()); r.Err != nil {
		return "", Hello{}, fmt.Errorf("%w: its reason is cut short", errGarbage)
	}
	from, err = decodeHello(body[r.At:])
	return strings.ToValidUTF8(reason, "\uFFFD"), from, err
}

func appendString(dst []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(s))), s...)
}

func checksum(data []byte) uint32 {
	return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
}
