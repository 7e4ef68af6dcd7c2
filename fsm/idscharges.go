package fsm

import (
	"tally/internal/encoding/wire"
	"tally/internal/state/quota"
)

// idCharge is what a quota charges for an ID, apart from its group's ID: the header of the entry, the
// digest without a byte that it shares with a neighbor, the deadline, and a part of the page's overhead.
const idCharge = 3 + 15 + 8 + 2

// isCharged reports whether there are quotas, and the key of an ID has a group.
func (t *ids) isCharged(key []byte) bool { return t.totals != nil && len(key) > len(digest{}) }

// charge charges (sign 1) or refunds (sign -1) an ID whose key shares some bytes with another one. As in
// a ledger, only one entry of each group pays for the group's ID.
func (t *ids) charge(key []byte, shared, sign int) {
	r := wire.Reader[[]byte]{Data: key, At: len(groupedMark)}
	group := string(r.Text())
	t.totals.Add(group, int64(sign*idCharge))
	if shared < r.At {
		t.totals.AddID(group, sign, shared-(r.At-len(group)))
	}
}

// startCharging adds all IDs to the totals, and keeps them up to date from then on.
func (t *ids) startCharging(totals *quota.Totals) {
	t.totals = totals
	for e := range t.entries.CodedFrom([]byte(groupedMark)) {
		if t.isCharged(e.Key) {
			t.charge(e.Key, e.Shared, 1)
		}
	}
}
