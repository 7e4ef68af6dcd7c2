//go:build upgrade

package upgrade

import (
	"time"

	"tally/counter"
)

// changesOfLevel5 keeps best values, breaks a tie, and settles a hold.
func changesOfLevel5(group string) []change {
	best, settled := "of-"+group+"-best", group+"-settled" // the ranking of group must not have best
	one := func(key string, value int64) []counter.Counter { return []counter.Counter{{Key: key, Value: value}} }
	day := counter.Expiry{Rule: counter.ExpireAfter, Ms: (24 * time.Hour).Milliseconds()}
	return []change{
		{operations: []counter.Operation{
			{Kind: counter.Set, Group: best, Counters: one("time", 30), Keep: counter.KeepLowest},
			{Kind: counter.Set, Group: best, Counters: one("time", 40), Keep: counter.KeepLowest},
			{Kind: counter.Contribute, Group: best, Contributor: "bob", Counters: one("likes", 5), Keep: counter.KeepHighest, Tiebreak: 9},
			{Kind: counter.Contribute, Group: best, Contributor: "ann", Counters: one("likes", 5), Keep: counter.KeepHighest, Tiebreak: 2},
		}},
		{operations: []counter.Operation{{Kind: counter.Increase, Group: settled, Counters: one("tokens", 100), Hold: "call", Expiry: day}}},
		{operations: []counter.Operation{{Kind: counter.Confirm, Group: settled, Counters: one("tokens", 60), Hold: "call"}}},
	}
}
