package message

import (
	"context"
	"encoding/binary"

	"tally/counter"
	"tally/internal/encoding/wire"
	"tally/internal/replication/peer"
	"tally/internal/state/draft"
)

// MethodTransact asks the leader to run a transaction. It needs level 4.
//
//	request:  limited byte (0 or 1) | user text | request ID text | idempotency key text |
//	          digest of the request, 16 bytes | revision of the watches | number of watches |
//	          (group text, modRevision)... | program text
//	answer:   a refusal (0x02), or 0x05 and the bytes of the program's reply
const MethodTransact peer.Method = 10

const replyProgram byte = 5

// AppendTransaction encodes a request of MethodTransact.
func AppendTransaction(dst []byte, t *draft.Transaction) []byte {
	dst = append(dst, byte(flagIf(t.Limited, 1)))
	dst = wire.AppendText(wire.AppendText(wire.AppendText(dst, t.User), t.RequestID), t.IdempotencyKey)
	dst = binary.AppendUvarint(append(dst, t.Request[:]...), t.WatchedAt)
	dst = binary.AppendUvarint(dst, uint64(len(t.Watched)))
	for _, w := range t.Watched {
		dst = binary.AppendUvarint(wire.AppendText(dst, w.Group), w.ModRevision)
	}
	return wire.AppendText(dst, t.Program)
}

// DecodeTransaction is the inverse of AppendTransaction. The program is a part of data.
func DecodeTransaction(data []byte) (*draft.Transaction, error) {
	d := newReplyDecoder(data)
	t := new(draft.Transaction)
	t.Limited = d.Byte() != 0
	t.User, t.RequestID, t.IdempotencyKey = d.text(), d.text(), d.text()
	copy(t.Request[:], d.Take(uint64(len(t.Request))))
	t.WatchedAt = d.Uvarint()
	for range d.countUpTo(counter.BatchOperationsMax) {
		t.Watched = append(t.Watched, draft.Watch{Group: d.text(), ModRevision: d.Uvarint()})
	}
	t.Program = d.Text()
	return t, d.End()
}

// ReplyTransaction answers a call of MethodTransact.
func ReplyTransaction(call *peer.Call, reply []byte, refusal *counter.Error) {
	if refusal != nil {
		call.Reply(AppendRefusal(nil, refusal))
		return
	}
	call.Reply(append([]byte{replyProgram}, reply...))
}

// CallTransact sends an encoded transaction to the leader, and returns the reply of its program.
func CallTransact(ctx context.Context, port *peer.Port, leader string, request []byte) ([]byte, *counter.Error) {
	reply, err := port.Call(ctx, leader, MethodTransact, request)
	if err == nil && len(reply) > 0 && reply[0] == replyProgram {
		return reply[1:], nil
	}
	if _, refusal := LeaderResult(leader, reply, err); refusal != nil {
		return nil, refusal
	}
	return nil, forwardOutcome(errReply, leader)
}
