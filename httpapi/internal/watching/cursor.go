package watching

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"tally/internal/events/watch"
)

// The cursor of a multi-group watch holds a revision and a list of "checks": hashes that identify
// the watched groups and their cluster. When a client resumes, the checks reveal which groups it
// has added; those groups begin with a reset. Hashes keep the cursor short, which matters because
// every stream message carries a cursor:
//
//	 0         1          9         11
//	+---------+----------+---------+---------+-----+---------+-------+
//	| version | revision | groups  | check 1 | ... | check n | CRC32C|
//	| 1 byte  | 8        | 2       | 8       |     | 8       | 4     |
//	+---------+----------+---------+---------+-----+---------+-------+
//
// Numbers are big-endian, and the whole is base64 for URLs without padding. groups is the number of
// groups, and n is that number or checksMax, whichever is smaller. The fingerprint of a group is a
// hash of the cluster tag, the group ID, and the watched keys. Version 2 omits the tag. Version 4 has
// the tag of the revision's epoch, 4 bytes, after the checks.
//
// For up to checksMax groups, the checks are their fingerprints in ascending order.
// For more groups, they are checksMax sums: check i, counted from 0, is the sum of
// all fingerprints whose six highest bits are i, modulo 2^64. If a sum matches, all
// its groups were watched. If it matches without one of the groups, that group is
// new. Otherwise all groups of the sum count as new, and some get a reset that they
// did not need. See docs/decisions/0004-watch-cursors.md.
const (
	cursorVersion   = 3
	cursorUntagged  = 2 // the version of cursors without the cluster
	cursorWithEpoch = 4
	cursorHeadBytes = 1 + 8 + 2
	checksMax       = 64
	checkShift      = 64 - 6 // a fingerprint shifted right by this is the index of its sum
)

var (
	cursorText  = base64.RawURLEncoding.Strict() // each cursor has one spelling
	cursorTable = crc32.MakeTable(crc32.Castagnoli)
)

// checks are the part of a cursor that identifies the watched groups.
type checks struct {
	untagged bool // the fingerprints omit the cluster tag
	groups   int
	values   []uint64
}

// watchCursor is a decoded cursor.
type watchCursor struct {
	revision uint64
	epoch    clusterTag // 0 if it has none
	checks   checks
}

// fingerprint identifies a group with its watched keys. It is equal on every node.
// IDs and keys contain no control characters, so a zero byte can separate them.
func fingerprint(cluster clusterTag, s *watch.Selection) uint64 {
	buffer := make([]byte, 0, 256)
	if cluster != 0 {
		buffer = binary.BigEndian.AppendUint32(buffer, uint32(cluster))
	}
	buffer = append(buffer, s.Group...)
	for _, key := range slices.Sorted(slices.Values(s.Keys)) {
		buffer = append(buffer, 0)
		buffer = append(buffer, key...)
	}
	return xxhash.Sum64(buffer)
}

func newChecks(selections []watch.Selection, cluster clusterTag) checks {
	c := checks{untagged: cluster == 0, groups: len(selections), values: make([]uint64, min(len(selections), checksMax))}
	for i := range selections {
		if f := fingerprint(cluster, &selections[i]); c.perGroup() {
			c.values[i] = f
		} else {
			c.values[f>>checkShift] += f
		}
	}
	if c.perGroup() {
		slices.Sort(c.values)
	}
	return c
}

// perGroup reports whether there is one check for each group, and not sums.
func (c checks) perGroup() bool { return c.groups <= checksMax }

// cover reports, for each selection, whether it was part of the watch that produced the cursor in
// this cluster.
func (c checks) cover(selections []watch.Selection, cluster clusterTag) []bool {
	if c.untagged {
		cluster = 0
	}
	covered := make([]bool, len(selections))
	fingerprints := make([]uint64, len(selections))
	var sums [checksMax]uint64
	for i := range selections {
		f := fingerprint(cluster, &selections[i])
		fingerprints[i] = f
		sums[f>>checkShift] += f
	}
	for i, f := range fingerprints {
		if c.perGroup() {
			_, covered[i] = slices.BinarySearch(c.values, f)
		} else {
			number := f >> checkShift
			covered[i] = c.sumCovers(fingerprints, number, sums[number], f)
		}
	}
	return covered
}

// sumCovers reports whether the check at index number includes the fingerprint f. sum is the
// corresponding sum for the groups watched now. If it exceeds the check by exactly one group's
// fingerprint, that group is new and the others are covered.
func (c checks) sumCovers(fingerprints []uint64, number, sum, f uint64) bool {
	surplus := sum - c.values[number]
	if surplus == 0 {
		return true
	}
	return surplus != f && surplus>>checkShift == number && slices.Contains(fingerprints, surplus)
}

// appendCursor appends the cursor for a revision. epoch may be 0.
func (c checks) appendCursor(out []byte, revision uint64, epoch clusterTag) []byte {
	raw := append(make([]byte, 0, 640), c.version())
	raw = binary.BigEndian.AppendUint64(raw, revision)
	raw = binary.BigEndian.AppendUint16(raw, uint16(c.groups))
	for _, value := range c.values {
		raw = binary.BigEndian.AppendUint64(raw, value)
	}
	if epoch != 0 && !c.untagged {
		raw[0] = cursorWithEpoch
		raw = binary.BigEndian.AppendUint32(raw, uint32(epoch))
	}
	raw = binary.BigEndian.AppendUint32(raw, crc32.Checksum(raw, cursorTable))
	return cursorText.AppendEncode(out, raw)
}

func (c checks) version() byte {
	if c.untagged {
		return cursorUntagged
	}
	return cursorVersion
}

// decodeWatchCursor reads a cursor. ok is false if appendCursor could not have produced text.
func decodeWatchCursor(text string) (c watchCursor, ok bool) {
	raw, err := cursorText.DecodeString(text)
	if err != nil || strings.ContainsAny(text, "\r\n") || // the base64 package skips line ends
		len(raw) < cursorHeadBytes+4 {
		return c, false
	}
	c.checks.untagged = raw[0] == cursorUntagged
	if raw[0] != c.checks.version() && raw[0] != cursorWithEpoch {
		return c, false
	}
	body, sum := raw[:len(raw)-4], binary.BigEndian.Uint32(raw[len(raw)-4:])
	if crc32.Checksum(body, cursorTable) != sum {
		return c, false
	}
	c.revision = binary.BigEndian.Uint64(body[1:])
	c.checks.groups = int(binary.BigEndian.Uint16(body[9:]))
	n := min(c.checks.groups, checksMax)
	values := body[cursorHeadBytes:]
	if raw[0] == cursorWithEpoch {
		if len(values) != 8*n+4 {
			return c, false
		}
		if c.epoch, values = clusterTag(binary.BigEndian.Uint32(values[8*n:])), values[:8*n]; c.epoch == 0 {
			return c, false
		}
	}
	if n == 0 || c.checks.groups > watchGroupsMax || len(values) != 8*n {
		return c, false
	}
	c.checks.values = make([]uint64, n)
	for i := range c.checks.values {
		c.checks.values[i] = binary.BigEndian.Uint64(values[8*i:])
	}
	return c, !c.checks.perGroup() || slices.IsSorted(c.checks.values)
}
