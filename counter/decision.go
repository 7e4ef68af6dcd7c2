package counter

import (
	"crypto/sha256"
	"encoding/binary"
)

// Decision says how a mutation came about: a program on the leader read groups, chose the
// operations, and computed a reply. If a premise no longer holds, the state machine refuses the
// mutation with RevisionMismatch. It does not remember refusals under the idempotency key, because
// the program may run again.
type Decision struct {
	Premises []Premise
	// Request identifies the program, and Reply is its reply. Both are set only for a mutation with
	// an idempotency key. A retry is recognised by Request, because its operations may differ.
	Request Digest
	Reply   string
}

// Premise says that an aspect of a group is as a program has seen it.
type Premise struct {
	Group  string
	Aspect Aspect
	Digest Digest // unless the aspect is about shares
	Key    string // only if it is: the counter that must have none
}

// Aspect is a part of the state of a group. The numbers are on disk and on the wire: never reorder
// or reuse them.
type Aspect uint8

// The aspects.
const (
	AspectShape    Aspect = 1 // which counters exist, and when they expire
	AspectValues   Aspect = 2 // the shape and the values
	AspectRevision Aspect = 3 // the modRevision
	AspectUnheld   Aspect = 4 // a counter has no holds
	AspectUnshared Aspect = 5 // a counter has neither holds nor contributions
)

// IsAboutShares reports whether a premise with this aspect names a counter instead of a digest. If that
// counter has shares, the mutation is refused with CounterInUse, because another run would not help.
func (a Aspect) IsAboutShares() bool { return a >= AspectUnheld }

// Digest is the first 128 bits of a SHA-256.
type Digest [16]byte

// DigestOf returns the digest of data.
func DigestOf(data []byte) Digest {
	sum := sha256.Sum256(data)
	return Digest(sum[:])
}

// Digest returns the digest of an aspect of r, which must have all counters of its group. The state
// machine compares digests, so these bytes never change:
//
//	revision         modRevision uvarint
//	shape, values    for each counter: key text, expiry varint, and for values the value varint
func (r *Reading) Digest(aspect Aspect) Digest {
	data := make([]byte, 0, 128)
	if aspect == AspectRevision {
		return DigestOf(binary.AppendUvarint(data, r.ModRevision))
	}
	for _, c := range r.Counters {
		data = append(binary.AppendUvarint(data, uint64(len(c.Key))), c.Key...)
		data = binary.AppendVarint(data, r.Expires[c.Key])
		if aspect == AspectValues {
			data = binary.AppendVarint(data, c.Value)
		}
	}
	return DigestOf(data)
}
