package fsm

import (
	"encoding/binary"

	"tally/counter"
	"tally/internal/encoding/wire"
)

// digest is the first 128 bits of a SHA-256.
//
// Equal digests are assumed to mean equal content, so collisions must not happen. With 2^20 stored
// keys and a million new keys a second, an accidental collision occurs once in 10^19 years. An
// attacker needs 2^64 attempts to find any collision, and 2^108 to match one of a million keys of
// other users. The faster hash in hash.go gives no such protection.
type digest = counter.Digest

// fingerprint identifies a request in the idempotency table. Retries of a request have
// the same fingerprint.
type fingerprint struct {
	key     digest // digest of the user and the idempotency key
	timed   bool   // the idempotency key is a UUIDv7, which contains a timestamp
	timeMs  int64  // the key's timestamp, if timed
	request digest // digest of the operations
}

// The digests are computed from the bytes below, encoded as in package wire. Digests are part of
// the replicated state, so this layout must be the same at every cluster level.
//
//	key      user text, 1, key text
//	         user text, 7, the 16 bytes of a UUIDv7, so that upper and lower case are equal
//	request  flags byte (1: batch), number of operations uvarint, operations as
//	         in a mutation
//	         for a decision: 128, and the digest of its request
//
// The order of counters and operations matters, because results have the same order.
const (
	keyUntimed = 1
	keyUUIDv7  = 7
)

// fingerprint returns the fingerprint of a mutation with an idempotency key.
func (s *state) fingerprint(m *counter.Mutation, buffer *[]byte) fingerprint {
	f := s.keyFingerprint(m)
	f.request = requestDigest(m, buffer)
	return f
}

// keyFingerprint returns a fingerprint without the request's digest. Since level 4, quotation
// marks are not part of the key. An attempt from before that level is in the table with them, and
// its retries must still find it.
func (s *state) keyFingerprint(m *counter.Mutation) fingerprint {
	f := newFingerprint(m.User, m.IdempotencyKey)
	if key := counter.UnquoteIdempotencyKey(m.IdempotencyKey); key != m.IdempotencyKey && s.level >= 4 {
		if _, found := s.idempotency.find(&f); !found {
			return newFingerprint(m.User, key)
		}
	}
	return f
}

// newFingerprint returns the fingerprint of a user's key, without the request's digest.
func newFingerprint(user, key string) fingerprint {
	var f fingerprint
	data := wire.AppendText(make([]byte, 0, 256), user) // most keys fit, and stay on the stack
	id, timed := counter.ParseUUIDv7(key)
	if timed {
		f.timed, f.timeMs = true, id.TimeMs()
		data = append(append(data, keyUUIDv7), id[:]...)
	} else {
		data = wire.AppendText(append(data, keyUntimed), key)
	}
	f.key = counter.DigestOf(data)
	return f
}

// requestDigest returns the digest of a mutation's operations. It uses buffer as scratch memory.
func requestDigest(m *counter.Mutation, buffer *[]byte) digest {
	data := (*buffer)[:0]
	if m.Decision != nil {
		*buffer = append(append(data, flagDecision), m.Decision.Request[:]...)
		return counter.DigestOf(*buffer)
	}
	data = append(data, flag(m.Batch, flagBatch))
	data = binary.AppendUvarint(data, uint64(len(m.Operations)))
	for i := range m.Operations {
		data = appendOperation(data, &m.Operations[i])
	}
	*buffer = data
	return counter.DigestOf(data)
}
