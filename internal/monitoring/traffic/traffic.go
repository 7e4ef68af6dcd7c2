// Package traffic finds the busiest callers of the last minute, in bounded memory.
//
// Each protocol counts its calls through service.Count into the node's Table. An overview asks every
// node for Table.Busiest, and merges the answers.
package traffic

import (
	"cmp"
	"hash/maphash"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"tally/counter"
)

const (
	// A table has the current period and those before it. Together they are 50 to 60 seconds.
	period  = 10 * time.Second
	periods = 6
	// In each period it remembers shardCount times shardCallersMax callers.
	shardCount      = 64
	shardCallersMax = 8
)

// Caller is who is counted. It has a name or an address.
type Caller struct {
	Name, Role string
	Address    netip.Addr
}

// Calls is what a caller has done. Refusals can be counted apart from their calls.
type Calls struct {
	Count   int
	Took    time.Duration
	Refused int
	Code    counter.Code // of the refusals
}

// Table counts calls by caller. It is safe for concurrent use. A nil table counts nothing.
//
// A full shard replaces its least busy caller, as in the Space-Saving algorithm (Metwally, Agrawal
// and El Abbadi, 2005). A caller with more than an eighth of a shard's calls is never lost. Other
// callers can be counted too low, but none is counted too high.
type Table struct {
	began  time.Time
	seed   maphash.Seed // secret, so that nobody can choose names that share a shard
	shards [shardCount]shard
}

type shard struct {
	mu      sync.Mutex
	periods [periods]periodCounts
}

type periodCounts struct {
	number  int64 // of the period, since Table.began
	entries []entry
}

type entry struct {
	Caller
	weight   uint64 // calls, including those of the callers that this one has replaced
	calls    uint64
	took     time.Duration
	refusals map[counter.Code]uint64
}

// NewTable returns an empty table.
func NewTable() *Table { return &Table{began: time.Now(), seed: maphash.MakeSeed()} }

func (t *Table) period() int64 { return int64(time.Since(t.began) / period) }

// Add counts calls that have just ended.
func (t *Table) Add(who Caller, calls Calls) {
	if t == nil {
		return
	}
	s := &t.shards[t.hash(who)%shardCount]
	number := t.period()
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := &s.periods[number%periods]
	if counts.number < number {
		counts.number, counts.entries = number, slices.Delete(counts.entries, 0, len(counts.entries))
	}
	e := counts.entryOf(who)
	e.weight += uint64(calls.Count)
	e.calls += uint64(calls.Count)
	e.took += calls.Took
	if calls.Refused > 0 {
		if e.refusals == nil {
			e.refusals = map[counter.Code]uint64{}
		}
		e.refusals[calls.Code] += uint64(calls.Refused)
	}
}

func (t *Table) hash(who Caller) uint64 {
	if who.Name != "" {
		return maphash.String(t.seed, who.Name)
	}
	address := who.Address.As16()
	return maphash.Bytes(t.seed, address[:])
}

// entryOf finds or makes the entry of a caller.
func (p *periodCounts) entryOf(who Caller) *entry {
	var least *entry
	for i := range p.entries {
		e := &p.entries[i]
		if e.Caller == who {
			return e
		}
		if least == nil || e.weight < least.weight {
			least = e
		}
	}
	if len(p.entries) < shardCallersMax {
		p.entries = append(p.entries, entry{})
		least = &p.entries[len(p.entries)-1]
	}
	clear(least.refusals)
	*least = entry{Caller: who, weight: least.weight, refusals: least.refusals}
	return least
}

// Expire removes the callers that are no longer counted, so that an idle node does not keep their names.
func (t *Table) Expire() {
	oldest := t.period() - periods + 1
	for i := range t.shards {
		t.shards[i].expire(oldest)
	}
}

func (s *shard) expire(oldest int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.periods {
		if counts := &s.periods[i]; counts.number < oldest {
			counts.entries = nil
		}
	}
}

// Busiest returns up to limit callers of the last minute, the one with most calls first.
func (t *Table) Busiest(limit int) []counter.ActiveCaller {
	var found []counter.ActiveCaller
	oldest := t.period() - periods + 1
	for i := range t.shards {
		found = t.shards[i].appendSince(found, oldest)
	}
	return Merge(found, limit)
}

func (s *shard) appendSince(found []counter.ActiveCaller, oldest int64) []counter.ActiveCaller {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, counts := range s.periods {
		if counts.number < oldest {
			continue
		}
		for _, e := range counts.entries {
			one := counter.ActiveCaller{Name: e.Name, Role: e.Role, Calls: e.calls, Seconds: e.took.Seconds(), Refusals: maps.Clone(e.refusals)}
			if e.Address.IsValid() {
				one.Address = e.Address.String()
			}
			found = append(found, one)
		}
	}
	return found
}

// Merge adds up the elements that are about the same caller, and returns up to limit callers, the one
// with most calls first. The result is not nil.
//
// An address is one caller even if only some of its calls have a role. On a node that requires no
// tokens, everyone is an admin, but calls that skip authentication have no role. Examples are the
// console's files and the handshake of a WebSocket.
func Merge(list []counter.ActiveCaller, limit int) []counter.ActiveCaller {
	merged := []counter.ActiveCaller{}
	positions := map[[3]string]int{}
	for _, one := range list {
		key := [3]string{one.Name, one.Role, one.Address}
		if one.Name == "" {
			key = [3]string{"", "", one.Address}
		}
		at, found := positions[key]
		if !found {
			at, positions[key] = len(merged), len(merged)
			merged = append(merged, counter.ActiveCaller{Name: one.Name, Address: one.Address})
		}
		add(&merged[at], one)
	}
	slices.SortFunc(merged, func(a, b counter.ActiveCaller) int {
		return cmp.Or(cmp.Compare(b.Calls, a.Calls), strings.Compare(a.Name, b.Name), strings.Compare(a.Address, b.Address), strings.Compare(a.Role, b.Role))
	})
	return merged[:min(limit, len(merged))]
}

func add(sum *counter.ActiveCaller, one counter.ActiveCaller) {
	sum.Role = cmp.Or(sum.Role, one.Role)
	sum.Calls += one.Calls
	sum.Seconds += one.Seconds
	for code, count := range one.Refusals {
		if sum.Refusals == nil {
			sum.Refusals = map[counter.Code]uint64{}
		}
		sum.Refusals[code] += count
	}
}
