package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// The state hash shows whether nodes have the same state. It covers everything that can
// influence later answers: the counters with their revisions, holds, contributions, the declarations
// of rankings, IDs, the idempotency table, log time, cluster ID, level, members, the term of the last
// term command, and the newest epoch. It does not cover the applied index, which is a separate field
// of counter.StateHash.
//
// The hash of a set is the sum of its elements' hashes modulo 2^64. So a change costs one
// subtraction and one addition, and the order of elements does not matter. The hash detects
// faults, not attackers who create collisions on purpose.

// memberHash returns the hash of one member.
func memberHash(m Member) uint64 { return xxhash.Sum64(appendMember(nil, m)) }

// hash returns the hash of the whole state in constant time.
func (s *state) hash() uint64 {
	var parts [128]byte
	text := binary.BigEndian.AppendUint64(parts[:0], s.groups.Hash+s.holds.shares.Hash()+s.contributions.shares.Hash()+s.rankings.hash+s.ids.entries.Hash())
	text = binary.BigEndian.AppendUint64(text, s.membersHash)
	text = binary.BigEndian.AppendUint64(text, s.idempotency.hash())
	text = binary.BigEndian.AppendUint64(text, uint64(s.idempotency.watermark))
	text = binary.BigEndian.AppendUint64(text, uint64(s.timeMs))
	text = binary.BigEndian.AppendUint64(text, s.termCommand)
	text = append(text, byte(s.level), flag(s.levelHeld, flagHeld))
	text = append(text, s.clusterID...)
	text = s.epochs[max(0, len(s.epochs)-1):].append(text)
	return xxhash.Sum64(text)
}

func hashText(hash uint64) string { return fmt.Sprintf("%016x", hash) }
