package fsm

import (
	"bytes"
	"iter"

	"tally/counter"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
	"tally/internal/state/quota"
)

// A quota charges for each key in a ledger's maps what the map stores: the bytes in which the key
// differs from its nearest neighbor. The sum depends only on the shares under the prefix, and not on
// the order of the writes or on where pages begin, so it cannot drift. A charge that ignored the
// neighbors would be either far too high for numbered names, or far too low for random ones.
//
// The charge has three parts, so that removing a counter need not visit its shares:
//
//	shares   what follows the counter's name in each key, the values, and the overhead
//	name     the name of a counter, once for each map that has keys of the counter
//	due      the key in ledger.due, for a counter that has a share with a deadline

// manyShares is the number of shares from which a counter's charge is remembered.
const manyShares = 64

// ledgerCharges keeps the totals of quotas up to date. Its zero value charges nothing.
type ledgerCharges struct {
	totals *quota.Totals
	// large has the part "shares" of the counters that have many, by their encoded names.
	large map[string]*int64
}

// entryCharge returns the part "shares" for an entry whose key begins with a name of nameBytes. Each
// entry has a header of 3 bytes, and pays its part of a page's overhead and first key.
// A page has 72 entries on average, but about half as many after removals. That matters only for keys
// of more than 512 bytes, which therefore pay a larger part.
func entryCharge(e sorted.Coded, nameBytes int) int64 {
	overhead := 112 + len(e.Key) + max(0, len(e.Key)-512)
	return int64(3 + len(e.Key) - max(e.Shared, nameBytes) + len(e.Value) + overhead/72)
}

// dueBytes is the charge for a key in ledger.due, apart from its name. Most of its time is shared.
const dueBytes = 4

func (l *ledger) namedMaps() [3]*sorted.Map {
	return [...]*sorted.Map{&l.shares, &l.deadlines, &l.ranks}
}

// chargeEntry charges a share that is about to be added (sign 1), or refunds one that has just been
// removed (sign -1), for its entry in m.
func (l *ledger) chargeEntry(m *sorted.Map, n counter.Name, name, key, value []byte, sign int) {
	e := sorted.Coded{Key: key, Value: value, Shared: m.Shared(key)}
	l.chargeShares(n.Group, name, int64(sign)*entryCharge(e, len(name)))
	if e.Shared < len(name) {
		l.chargeName(n, name, e.Shared, sign)
	}
}

func (l *ledger) chargeShares(group string, name []byte, bytes int64) {
	l.totals.Add(group, bytes)
	if sum := l.large[string(name)]; sum != nil {
		*sum += bytes
	}
}

// chargeName charges or refunds the part "name", for a name that shares some bytes with another one.
func (l *ledger) chargeName(n counter.Name, name []byte, shared, sign int) {
	var b keyBuffer
	groupEnd := len(wire.AppendText(b[:0], n.Group))
	l.totals.Add(n.Group, int64(sign*(len(name)-max(shared, groupEnd))))
	if shared < groupEnd {
		l.totals.AddID(n.Group, sign, shared-(groupEnd-len(n.Group)))
	}
}

// moveDue moves a counter in ledger.due from one earliest deadline to another. 0 means none.
func (l *ledger) moveDue(n counter.Name, name []byte, fromMs, toMs int64) {
	if fromMs == toMs || !l.totals.Counts(n.Group) {
		sorted.MoveDeadline(&l.due, name, fromMs, toMs)
		return
	}
	var b keyBuffer
	if fromMs != 0 {
		sorted.MoveDeadline(&l.due, name, fromMs, 0)
		l.chargeDue(n, name, l.due.Shared(append(sorted.AppendTime(b[:0], fromMs), name...)), -1)
	}
	if toMs != 0 {
		l.chargeDue(n, name, l.due.Shared(append(sorted.AppendTime(b[:0], toMs), name...)), 1)
		sorted.MoveDeadline(&l.due, name, 0, toMs)
	}
}

// chargeDue charges or refunds the part "due", for a key that shares some bytes with another one.
func (l *ledger) chargeDue(n counter.Name, name []byte, shared, sign int) {
	l.totals.Add(n.Group, int64(sign*dueBytes))
	l.chargeName(n, name, shared-sorted.TimeBytes, sign)
}

// sharesCharge returns the part "shares" of a counter.
func (l *ledger) sharesCharge(n counter.Name) (sum int64) {
	name := new(keyBuffer).name(n) // the iterator would move a caller's buffer to the heap
	if remembered := l.large[string(name)]; remembered != nil {
		return *remembered
	}
	for _, m := range l.namedMaps() {
		for e := range m.CodedFrom(name) {
			if !bytes.HasPrefix(e.Key, name) {
				break
			}
			sum += entryCharge(e, len(name))
		}
	}
	return sum
}

// trackSize starts or stops remembering the charge of a counter that has gained or lost a share.
func (l *ledger) trackSize(n counter.Name, name []byte) {
	switch count, isLarge := l.count(n), l.large[string(name)] != nil; {
	case count >= manyShares && !isLarge:
		l.large[string(name)] = new(l.sharesCharge(n))
	case count < manyShares/2 && isLarge:
		delete(l.large, string(name))
	}
}

// chargeDropped refunds (sign -1) or charges again (sign 1) all shares of a counter, while they are
// cut out of the maps.
func (l *ledger) chargeDropped(n counter.Name, name []byte, d *dropped, sign int) {
	if d.charge == 0 {
		return
	}
	l.totals.Add(n.Group, int64(sign)*d.charge)
	for _, m := range l.namedMaps() {
		if m == &l.deadlines && !d.hasDeadline || m == &l.ranks && !l.ranked {
			continue
		}
		l.chargeName(n, name, m.Shared(name), sign)
	}
	switch {
	case sign < 0:
		delete(l.large, string(name))
	case d.isLarge:
		l.large[string(name)] = new(d.charge)
	}
}

// startCharging adds all shares to the totals, and keeps them up to date from then on.
func (l *ledger) startCharging(totals *quota.Totals) {
	l.ledgerCharges = ledgerCharges{totals: totals, large: map[string]*int64{}}
	for _, m := range l.namedMaps() {
		for r := range runs(m) {
			if !totals.Counts(r.Group) {
				continue
			}
			if m == &l.shares && r.count >= manyShares {
				l.large[string(r.name)] = new(int64)
			}
			l.chargeShares(r.Group, r.name, r.charge)
			l.chargeName(r.Name, r.name, r.shared, 1)
		}
	}
	for e := range l.due.CodedFrom(nil) {
		l.chargeDue(dueName(e.Key), e.Key[sorted.TimeBytes:], e.Shared, 1)
	}
}

// run describes the entries of one counter in one map.
type run struct {
	counter.Name
	name   []byte // encoded
	shared int    // how many bytes the name has in common with the one before
	count  int
	charge int64 // the part "shares"
}

func runs(m *sorted.Map) iter.Seq[*run] {
	return func(yield func(*run) bool) {
		var r run
		for e := range m.CodedFrom(nil) {
			if r.count == 0 || e.Shared < len(r.name) {
				if r.count > 0 && !yield(&r) {
					return
				}
				key := newReader(string(e.Key))
				n := key.name()
				r = run{Name: n, name: append(r.name[:0], e.Key[:key.At]...), shared: e.Shared}
			}
			r.count++
			r.charge += entryCharge(e, len(r.name))
		}
		if r.count > 0 {
			yield(&r)
		}
	}
}
