package quota_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/testkit/need"
)

// names describes numbered names that all have the same length in characters.
type names struct {
	length   int
	filler   string // one character
	isShared bool   // the number is at the end, so a sorted map stores the filler only once in a page
}

// drawNames draws any length up to lengthMax, and prefers short lengths and the longest one.
func drawNames(r *rand.Rand, lengthMax int, fillers ...string) names {
	lengths := []int{lengthMax, 1 + r.IntN(lengthMax), int(math.Pow(float64(lengthMax), r.Float64()))}
	return names{lengths[r.IntN(len(lengths))], fillers[r.IntN(len(fillers))], r.IntN(3) != 0}
}

// at returns the name with a number. It is longer than n.length if the number needs that.
func (n names) at(number int) string {
	digits := fmt.Sprint(number)
	filling := strings.Repeat(n.filler, max(0, n.length-len(digits)))
	if n.isShared {
		return filling + digits
	}
	return digits + filling
}

// dataset describes the data of the tenant "t:a:".
type dataset struct {
	groups, keys, users, holds, ids names
	kind                            string
	keysInGroup, sharesInCounter    int
	keysDiffer, expires             bool
}

func drawDataset(r *rand.Rand) dataset {
	const wide, escaped = "\U0001F44D", "\n" // a character of four bytes, and one that takes three in an ID
	d := dataset{
		groups:          drawNames(r, []int{counter.GroupBytesMax, counter.RedisKeyBytesMax}[r.IntN(2)]-len("t:a:"), "g", "g", escaped),
		keys:            drawNames(r, counter.KeyCharactersMax, "k", wide),
		users:           drawNames(r, counter.UserBytesMax, "u"),
		holds:           drawNames(r, counter.HoldCharactersMax, "h", wide),
		ids:             drawNames(r, counter.IDCharactersMax, "i", wide),
		kind:            []string{"counters", "contributions", "contributions", "holds", "holds"}[r.IntN(5)],
		keysInGroup:     []int{1, 3, counter.GroupCountersMax}[r.IntN(3)],
		sharesInCounter: []int{1, 10, 10_000}[r.IntN(3)],
		keysDiffer:      r.IntN(2) == 0,
		expires:         r.IntN(2) == 0,
	}
	if d.kind == "counters" {
		d.sharesInCounter = 1
	}
	return d
}

// entry returns the operations that add and remove the entry with a number.
func (d *dataset) entry(number int) (add, remove counter.Operation) {
	key := number / d.sharesInCounter
	group := counter.GroupOfKey(0, "t:a:"+d.groups.at(key/d.keysInGroup))
	if !d.keysDiffer {
		key %= d.keysInGroup
	}
	switch d.kind {
	case "holds":
		add, remove = hold(group, d.keys.at(key), d.holds.at(number)), release(group, d.holds.at(number))
	case "contributions":
		add, remove = contribution(group, d.keys.at(key), d.users.at(number), 1), contribution(group, d.keys.at(key), d.users.at(number), 0)
	default:
		add, remove = increase(group, d.keys.at(key)), deletion(group, d.keys.at(key))
	}
	if d.expires {
		add.Expiry = inAnHour
	}
	return add, remove
}

// TestNamesOfEveryLengthAreCharged checks that the memory of a prefix and its charge differ by less
// than a factor of two. The pages of the sorted maps are emptiest after removals, so it also removes
// most entries.
func TestNamesOfEveryLengthAreCharged(t *testing.T) {
	const batches, batchSize = 8, 50
	for seed := range need.ByTier[uint64](12, 100) {
		r := rand.New(rand.NewPCG(seed, 3))
		d, l := drawDataset(r), newLeader(map[string]uint64{"t:*:": 1 << 30})
		check := func(when string) {
			if used, charge := l.bytes("t:a:"), l.totals().Of("t:a:")[0].Bytes; used >= 2*charge || charge >= 2*used {
				t.Errorf("seed %d, %s: %d bytes are charged as %d: %+v", seed, when, used, charge, d)
			}
		}
		var removals operations
		l.load(t, batches, func(batch int) operations {
			list := operations{{Kind: counter.Once, Group: "t:a:", ID: d.ids.at(batch), Expiry: inAnHour}}
			for i := range batchSize {
				add, remove := d.entry(batch*batchSize + i)
				list, removals = append(list, add), append(removals, remove)
			}
			return list
		})
		check("as written")
		r.Shuffle(len(removals), func(i, j int) { removals[i], removals[j] = removals[j], removals[i] })
		for _, part := range []operations{removals[:200], removals[200:300], removals[300:360]} {
			l.load(t, 1, func(int) operations { return part })
			check("after removals")
		}
		l.restore(t, l.backup(t))
		check("after a snapshot")
	}
}
