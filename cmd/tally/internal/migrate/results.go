package migrate

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
)

// A record of the idempotency table is laid out as in fsm/idempotency.go. Its result differs from
// fsm/replay.go in one operation:
//
//	delete of all    number uvarint, then each deleted key text, sorted
//
// Level 1 has only the number. A result does not say which operations it is for, and the record has
// only a digest of the request.
const (
	requestAt  = 24
	flagsAt    = 40
	revisionAt = 41
	resultAt   = 49

	flagRefused = 2
)

// convertRequest returns a record without the lists of deleted keys. It takes the request from the
// log, and infers the lists from the bytes if the log no longer has it.
func convertRequest(record []byte, log raft.LogStore) []byte {
	if record[flagsAt]&flagRefused != 0 {
		return record
	}
	result, ok := []byte(nil), false
	if operations, found := findRequest(record, log); found {
		result, ok = convertResult(record[resultAt:], operations)
	}
	if !ok {
		result = inferResult(record[resultAt:])
	}
	if len(result) == len(record)-resultAt {
		return record
	}
	return slices.Concat(record[:resultAt], result)
}

// findRequest returns the operations of the record's request, if the log has them. It compares the
// digest, because entries before a snapshot may be those of a deposed leader.
func findRequest(record []byte, log raft.LogStore) (_ []counter.Operation, found bool) {
	var entry raft.Log
	if log.GetLog(binary.BigEndian.Uint64(record[revisionAt:]), &entry) != nil {
		return nil, false
	}
	c, err := fsm.DecodeCommand(entry.Data)
	if err != nil {
		return nil, false
	}
	// The digest covers the body of this command, without its three empty texts.
	bare := fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{Batch: c.Mutation.Batch, Operations: c.Mutation.Operations}}
	const bodyAt, textsBytes = 10, 3
	body := bare.Append(nil)[bodyAt:]
	digest := sha256.Sum256(slices.Concat(body[:1], body[1+textsBytes:len(body)-crc32.Size]))
	return c.Mutation.Operations, bytes.HasPrefix(digest[:], record[requestAt:flagsAt])
}

// convertResult converts the result of the operations. ok is false if it does not fit them.
func convertResult(old []byte, operations []counter.Operation) (result []byte, ok bool) {
	r := reader{Data: old}
	for _, o := range operations {
		start := r.At
		switch {
		case o.All:
			count := r.Count(1)
			for range count {
				r.Text()
			}
			result = binary.AppendUvarint(result, uint64(count))
			continue
		case o.Kind == counter.Delete:
			r.Take(uint64(len(o.Keys)+7) / 8)
		case o.Kind != counter.Set:
			for range o.Counters {
				r.Varint()
			}
		}
		result = append(result, old[start:r.At]...)
	}
	return result, r.End() == nil
}

// inferResult converts a result whose request is unknown, by dropping whatever looks like a list of
// deleted keys. A list also reads as the values of counters. It is taken for values only if it is a
// part of the result and none of the values would be negative, which is when all bytes are even.
//
// After a wrong choice the result does not fit its request. A retry then gets an internal error with
// the advice to read the counters, and is still not applied again.
func inferResult(old []byte) (result []byte) {
	for at := 0; at < len(old); {
		length := 0
		if at == 0 || old[at-1] < 0x80 { // not inside a varint
			length = listBytes(old[at:])
		}
		if length < len(old) && !slices.ContainsFunc(old[at:at+length], func(b byte) bool { return b&1 != 0 }) {
			length = 0
		}
		result = append(result, old[at])
		at += max(1, length)
	}
	return result
}

// listBytes returns the length of the list of deleted keys that data begins with, or 0.
func listBytes(data []byte) int {
	r := reader{Data: data}
	count := r.Byte()
	if count == 0 || count > counter.GroupCountersMax {
		return 0
	}
	last := ""
	for range count {
		key := string(r.Text())
		if key <= last || counter.CheckKey(key) != nil {
			return 0
		}
		last = key
	}
	return r.At
}
