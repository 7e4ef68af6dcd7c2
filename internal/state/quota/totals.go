package quota

import (
	"cmp"
	"slices"
	"strings"

	"tally/internal/monitoring/inspect"
)

// nearlyFullPercent is how much of its quota a prefix must use to be reported.
const nearlyFullPercent = 80

// Totals has the sum of the charges under each prefix that a rule matches. The state machine owns it,
// and guards it with its lock. Only the methods that change nothing may run concurrently.
type Totals struct {
	rules    *Rules
	accounts map[string]*account // of the prefixes that have data
	// There can be millions of accounts, so no report visits them all. An account with a quota is
	// either in nearlyFull, or counted in byPercent.
	nearlyFull map[string]*account
	byPercent  [nearlyFullPercent]int
	keyLists   map[string]listUsers
	byNumber   []*account
	free       []uint32 // unused positions in byNumber
}

type account struct {
	prefix   string
	bytes    int64
	bytesMax int64  // 0: no limit
	number   uint32 // position in Totals.byNumber
}

// percent returns how much of its quota the account uses, up to nearlyFullPercent, or -1 if it has no
// quota or no data.
func (a *account) percent() int {
	if a.bytesMax == 0 || a.bytes == 0 {
		return -1
	}
	return int(min(100*a.bytes/a.bytesMax, nearlyFullPercent))
}

// NewTotals returns the totals of an empty state.
func NewTotals(rules *Rules) *Totals {
	return &Totals{rules: rules, accounts: map[string]*account{}, nearlyFull: map[string]*account{}, keyLists: map[string]listUsers{}, byNumber: []*account{outside: {}}}
}

// Rules returns the rules in force.
func (t *Totals) Rules() *Rules { return t.rules }

// SetRules replaces the rules by a result of Rules.Reload.
func (t *Totals) SetRules(rules *Rules) {
	if rules == t.rules {
		return
	}
	t.rules = rules
	for prefix, a := range t.accounts {
		before := a.percent()
		a.bytesMax = rules.bytesMax(prefix)
		t.regrade(a, before)
	}
}

// prefixBuffer has room for the prefixes of most group IDs, so that they need no allocation.
type prefixBuffer [4]string

// Counts reports whether a group is under a prefix that has a total. t may be nil.
func (t *Totals) Counts(group string) bool {
	var b prefixBuffer
	return t != nil && len(t.rules.prefixes(b[:0], group)) > 0
}

// Add changes the totals of a group's prefixes.
func (t *Totals) Add(group string, bytes int64) {
	var b prefixBuffer
	for _, prefix := range t.rules.prefixes(b[:0], group) {
		t.add(t.account(prefix), bytes)
	}
}

// AddID charges (sign 1) or refunds (sign -1) a copy of a group's ID in a sorted index. The index
// stores only what follows the bytes that the ID shares with a neighbor. A neighbor outside a prefix
// must not change that prefix's total, so the first copy under a prefix pays half of the prefix.
func (t *Totals) AddID(group string, sign, shared int) {
	var b prefixBuffer
	for _, prefix := range t.rules.prefixes(b[:0], group) {
		bytes := len(group) - shared
		if shared < len(prefix) {
			bytes = len(group) - len(prefix)/2
		}
		t.add(t.account(prefix), int64(sign*bytes))
	}
}

// account returns the account of a prefix, and creates it if necessary. The caller must call add next.
func (t *Totals) account(prefix string) *account {
	if a := t.accounts[prefix]; a != nil {
		return a
	}
	a := &account{prefix: strings.Clone(prefix), bytesMax: t.rules.bytesMax(prefix), number: uint32(len(t.byNumber))}
	if last := len(t.free) - 1; last >= 0 {
		a.number, t.free = t.free[last], t.free[:last]
	} else {
		t.byNumber = append(t.byNumber, nil)
	}
	t.accounts[a.prefix], t.byNumber[a.number] = a, a
	return a
}

func (t *Totals) add(a *account, bytes int64) {
	before := a.percent()
	a.bytes += bytes
	t.regrade(a, before)
	if a.bytes == 0 {
		delete(t.accounts, a.prefix)
		t.byNumber[a.number], t.free = nil, append(t.free, a.number)
	}
}

// regrade updates nearlyFull and byPercent for an account whose percent was before.
func (t *Totals) regrade(a *account, before int) {
	after := a.percent()
	switch {
	case before == after:
		return
	case before == nearlyFullPercent:
		delete(t.nearlyFull, a.prefix)
	case before >= 0:
		t.byPercent[before]--
	}
	switch {
	case after == nearlyFullPercent:
		t.nearlyFull[a.prefix] = a
	case after >= 0:
		t.byPercent[after]++
	}
}

// full appends the prefixes of a group that have reached their quota.
func (t *Totals) full(dst []string, group string) []string {
	return slices.DeleteFunc(t.rules.prefixes(dst, group), func(prefix string) bool {
		a := t.nearlyFull[prefix]
		return a == nil || a.bytes < a.bytesMax
	})
}

// Of returns the quotas that apply to every group whose ID begins with a text.
func (t *Totals) Of(text string) (quotas []inspect.Quota) {
	for _, prefix := range t.rules.prefixes(nil, text) {
		q := inspect.Quota{Prefix: prefix, BytesMax: t.rules.bytesMax(prefix)}
		if a := t.accounts[prefix]; a != nil {
			q.Bytes = a.bytes
		}
		if q.BytesMax != 0 {
			quotas = append(quotas, q)
		}
	}
	return quotas
}

// NearlyFull returns the prefixes that use at least 80% of their quota, in no order.
func (t *Totals) NearlyFull() (quotas []inspect.Quota) {
	for prefix, a := range t.nearlyFull {
		quotas = append(quotas, inspect.Quota{Prefix: prefix, Bytes: a.bytes, BytesMax: a.bytesMax})
	}
	return quotas
}

// FullestFirst orders quotas by their share.
func FullestFirst(a, b inspect.Quota) int {
	return cmp.Or(cmp.Compare(b.Share(), a.Share()), strings.Compare(a.Prefix, b.Prefix))
}

// Fullest returns the share of its quota that the fullest prefix uses. Below 0.8, the result is
// rounded down to a whole percent.
func (t *Totals) Fullest() (share float64) {
	for percent, count := range t.byPercent {
		if count > 0 {
			share = float64(percent) / 100
		}
	}
	for _, a := range t.nearlyFull {
		share = max(share, float64(a.bytes)/float64(a.bytesMax))
	}
	return share
}
