package quota

import (
	"iter"
	"sync"
)

// Group is a group with its charge, and its list of keys with the charge for that list.
type Group struct {
	ID       string
	Bytes    int64
	Keys     string
	KeyBytes int64
}

// CountGroups returns the totals of the groups in all parts, which it counts in parallel. It is several
// times faster than AddGroup, and a node waits for it when it starts.
func CountGroups(rules *Rules, parts []iter.Seq[Group]) *Totals {
	t := NewTotals(rules)
	var mu sync.Mutex
	var counting sync.WaitGroup
	keyBytes := map[string]int64{}
	for _, part := range parts {
		counting.Go(func() {
			sums, lists := countPart(rules, part, func(prefix string) *account {
				mu.Lock()
				defer mu.Unlock()
				return t.account(prefix)
			})
			mu.Lock()
			defer mu.Unlock()
			for _, sum := range sums {
				t.add(sum.account, sum.bytes)
			}
			for keys, list := range lists {
				t.keyLists[keys], keyBytes[keys] = t.keyLists[keys].plus(list.listUsers), list.keyBytes
			}
		})
	}
	counting.Wait()
	for keys, users := range t.keyLists {
		if owner, isOwned := users.owner(); isOwned {
			t.Add(t.byNumber[owner].prefix, keyBytes[keys])
		}
	}
	return t
}

// partSum is what one part adds to an account. It has a copy of the number, to spare a cache miss.
type partSum struct {
	account *account
	bytes   int64
	number  uint32
}

type partList struct {
	listUsers
	keyBytes int64
}

func countPart(rules *Rules, part iter.Seq[Group], accountOf func(prefix string) *account) (map[string]*partSum, map[string]*partList) {
	sums, lists := map[string]*partSum{}, map[string]*partList{}
	var b prefixBuffer
	for g := range part {
		tenant, longest := uint32(outside), 0
		for _, prefix := range rules.prefixes(b[:0], g.ID) {
			sum := sums[prefix]
			if sum == nil {
				a := accountOf(prefix)
				sum = &partSum{account: a, number: a.number}
				sums[a.prefix] = sum
			}
			sum.bytes += g.Bytes
			if len(prefix) > longest {
				tenant, longest = sum.number, len(prefix)
			}
		}
		list := lists[g.Keys]
		if list == nil {
			list = &partList{keyBytes: g.KeyBytes}
			lists[g.Keys] = list
		}
		list.listUsers = list.plus(oneUser(tenant, 1))
	}
	return sums, lists
}
