package fsm

import (
	"bytes"
	"encoding/binary"
	"math"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
	"tally/internal/state/arithmetic"
)

// sharesLevel is the lowest level at which a hold has one deadline, a confirmed hold cannot start again,
// a set respects the shares of its counter, and keep refuses a best contribution of 0.
const sharesLevel Level = 8

// A share is a part of a counter's value that can be undone: a hold, or a user's contribution.
type share struct {
	exists     bool
	tiebreak   uint16 // of the operation by which a contribution reached its amount
	id         string // of the hold or the user
	amount     int64  // what undoing subtracts from the counter
	deadlineMs int64  // Unix time at which it is undone; 0 for never, which a hold never has
	revision   uint64 // at which a contribution reached its amount
}

// A ledger holds the shares of one sort, for all counters. Removing a counter ends its shares, so
// between commands the counter of each share exists.
//
// Nearly every key begins with the name of a counter: group ID text, key text. So the shares of a
// counter are next to each other, and are cut out without visiting them.
//
//	shares     name, ID text           -> hold: deadline uint64, amount varint
//	                                      contribution: amount varint, revision uvarint, deadline uvarint,
//	                                      level 5: tiebreak as in ranks.go
//	deadlines  name, deadline uint64, ID text
//	ranks      name, then as in ranks.go; only for contributions
//	due        the earliest deadline of a counter uint64, name
//
// Only shares is in snapshots. The other maps are computed from it.
type ledger struct {
	ranked                        bool // the shares are contributions
	shares, deadlines, ranks, due sorted.Map
	sums                          map[string]*sums // of the counters that have many shares, by their encoded names
	undo                          []ledgerUndo     // the changes since the last call of keep
	ledgerCharges
}

// ledgerUndo is a share that was replaced, or the shares of a counter that was removed.
type ledgerUndo struct {
	counter.Name
	before, after share
	dropped       *dropped
}

// dropped has the shares of a counter that was removed.
type dropped struct {
	ranges      [3]sorted.Range // of namedMaps
	hasDeadline bool
	sums        *sums // nil unless they were kept
	charge      int64 // see sharesCharge; 0 without a quota
	isLarge     bool  // the charge was remembered
}

func newLedger(ranked bool) ledger {
	return ledger{ranked: ranked, shares: sorted.Map{Options: sorted.Options{Hashed: true}}, sums: map[string]*sums{}}
}

// keyBuffer has room for most keys, so that they need no allocation.
type keyBuffer [192]byte

func (b *keyBuffer) name(n counter.Name) []byte {
	return wire.AppendText(wire.AppendText(b[:0], n.Group), n.Key)
}

func (r *reader) name() counter.Name { return counter.Name{Group: r.Text(), Key: r.Text()} }

func (l *ledger) bytes() int64 {
	return l.shares.Bytes() + l.deadlines.Bytes() + l.ranks.Bytes() + l.due.Bytes()
}

func (l *ledger) appendValue(dst []byte, sh *share) []byte {
	if !l.ranked {
		return binary.AppendVarint(sorted.AppendTime(dst, sh.deadlineMs), sh.amount)
	}
	return appendTiebreak(binary.AppendUvarint(binary.AppendUvarint(binary.AppendVarint(dst, sh.amount), sh.revision), uint64(sh.deadlineMs)), sh.tiebreak)
}

// parseValue is the inverse of appendValue.
func (l *ledger) parseValue(id string, value []byte) (share, error) {
	r := wire.Reader[[]byte]{Data: value}
	sh := share{exists: true, id: id}
	if l.ranked {
		sh.amount, sh.revision, sh.deadlineMs = r.Varint(), r.Uvarint(), int64(r.Uvarint())
		if r.Remaining() == 3 && value[r.At] == tiebreakMark {
			sh.tiebreak = binary.BigEndian.Uint16(r.Take(3)[1:])
		}
	} else {
		sh.deadlineMs, sh.amount = int64(r.Uint64()), r.Varint()
	}
	return sh, r.End()
}

// get returns a share. One that does not exist has only its ID.
func (l *ledger) get(n counter.Name, id string) share {
	var b keyBuffer
	value, found := l.shares.Get(wire.AppendText(b.name(n), id))
	if !found {
		return share{id: id}
	}
	sh, _ := l.parseValue(id, value) // appendValue has written it
	return sh
}

// count returns the number of shares of a counter.
func (l *ledger) count(n counter.Name) int {
	var b keyBuffer
	name := b.name(n)
	return l.shares.Rank(sorted.After(name)) - l.shares.Rank(name)
}

// earliest returns the deadline and the ID of a counter's share that is undone first. The deadline
// is 0 if there is none.
func (l *ledger) earliest(name []byte) (deadlineMs int64, id []byte) {
	key, _ := l.deadlines.Seek(name)
	if !bytes.HasPrefix(key, name) {
		return 0, nil
	}
	r := wire.Reader[[]byte]{Data: key[len(name):]}
	return int64(r.Uint64()), r.Text()
}

// replace adds, changes or removes a share. before is the result of get.
func (l *ledger) replace(n counter.Name, before, after share) {
	if before != after {
		l.undo = append(l.undo, ledgerUndo{Name: n, before: before, after: after})
		l.write(n, &before, &after)
	}
}

// remove removes a share and returns it.
func (l *ledger) remove(n counter.Name, id string) share {
	before := l.get(n, id)
	l.replace(n, before, share{id: id})
	return before
}

func (l *ledger) write(n counter.Name, before, after *share) {
	var b keyBuffer
	var value, old [4 * binary.MaxVarintLen64]byte
	name := b.name(n)
	isCharged := l.totals.Counts(n.Group)
	insert := func(m *sorted.Map, key, value []byte) {
		if isCharged {
			l.chargeEntry(m, n, name, key, value, 1)
		}
		m.Put(key, value)
	}
	remove := func(m *sorted.Map, key, value []byte) {
		m.Delete(key)
		if isCharged {
			l.chargeEntry(m, n, name, key, value, -1)
		}
	}
	switch key := wire.AppendText(name, after.id); {
	case !after.exists:
		remove(&l.shares, key, l.appendValue(old[:0], before))
	case !before.exists:
		insert(&l.shares, key, l.appendValue(value[:0], after))
	default:
		encoded := l.appendValue(value[:0], after)
		l.shares.Put(key, encoded)
		if isCharged {
			l.chargeShares(n.Group, name, int64(len(encoded)-len(l.appendValue(old[:0], before))))
		}
	}
	if l.ranked && before.amount != after.amount {
		if before.exists {
			remove(&l.ranks, appendRankKey(name, before.amount, before.revision, before.tiebreak, before.id), nil)
		}
		if after.exists {
			insert(&l.ranks, appendRankKey(name, after.amount, after.revision, after.tiebreak, after.id), nil)
		}
	}
	if before.deadlineMs != after.deadlineMs {
		fromMs, _ := l.earliest(name)
		if before.deadlineMs != 0 {
			remove(&l.deadlines, appendDeadlineKey(name, before), nil)
		}
		if after.deadlineMs != 0 {
			insert(&l.deadlines, appendDeadlineKey(name, after), nil)
		}
		toMs, _ := l.earliest(name)
		l.moveDue(n, name, fromMs, toMs)
	}
	l.updateSums(n, name, before, after)
	if isCharged && before.exists != after.exists {
		l.trackSize(n, name)
	}
}

func appendDeadlineKey(name []byte, sh *share) []byte {
	return wire.AppendText(sorted.AppendTime(name, sh.deadlineMs), sh.id)
}

// drop ends all shares of a counter that was removed. Its work does not depend on their number.
func (l *ledger) drop(n counter.Name) {
	if l.shares.Len() == 0 || l.count(n) == 0 {
		return
	}
	var b keyBuffer
	name := b.name(n)
	deadlineMs, _ := l.earliest(name)
	l.moveDue(n, name, deadlineMs, 0)
	d := &dropped{hasDeadline: deadlineMs != 0, sums: l.sums[string(name)]}
	delete(l.sums, string(name))
	if l.totals.Counts(n.Group) {
		d.charge, d.isLarge = l.sharesCharge(n), l.large[string(name)] != nil
	}
	for i, m := range l.namedMaps() {
		d.ranges[i] = m.Cut(name)
	}
	l.chargeDropped(n, name, d, -1)
	l.undo = append(l.undo, ledgerUndo{Name: n, dropped: d})
}

// rollBack undoes all changes since the last call of keep.
func (l *ledger) rollBack() {
	for i := len(l.undo) - 1; i >= 0; i-- {
		u := &l.undo[i]
		if u.dropped == nil {
			l.write(u.Name, &u.after, &u.before)
			continue
		}
		var b keyBuffer
		name := b.name(u.Name)
		l.chargeDropped(u.Name, name, u.dropped, 1)
		for i, m := range l.namedMaps() {
			m.Paste(u.dropped.ranges[i])
		}
		if u.dropped.sums != nil {
			l.sums[string(name)] = u.dropped.sums
		}
		deadlineMs, _ := l.earliest(name)
		l.moveDue(u.Name, name, 0, deadlineMs)
	}
	l.keep()
}

// keep commits the pending changes.
func (l *ledger) keep() {
	if len(l.undo) > 0 {
		l.undo = reuse(l.undo)
	}
}

// dropShares ends the holds and contributions of counters that were deleted or have expired.
func (s *state) dropShares(group string, keys []string) {
	for _, key := range keys {
		s.holds.drop(counter.Name{Group: group, Key: key})
		s.contributions.drop(counter.Name{Group: group, Key: key})
	}
}

// undoShare undoes a share of l that has ended. It ignores bounds, and saturates at the limits of an
// int64, so it never fails. It reports whether there was anything to undo.
func (s *state) undoShare(l *ledger, group string, one *groups.Cell, ended share, user string, events *[]counter.Event) bool {
	if ended.amount == 0 {
		return false
	}
	kind, operand := stepOf(-ended.amount)
	value, fits := arithmetic.Compute(kind, one.Value, operand)
	switch {
	case fits:
	case kind == counter.Increase:
		value = math.MaxInt64
	default:
		value = math.MinInt64
	}
	event := counter.Event{Kind: kind, Group: group, Key: one.Key, Value: value, Delta: distance(kind, one.Value, value), User: user, Hold: ended.id}
	if l.ranked {
		event.Hold, event.Contributor = "", ended.id
	}
	s.setValue(one, value)
	s.emit(events, event)
	return true
}

// stepOf returns the operation that changes a counter by difference, with a positive operand.
func stepOf(difference int64) (_ counter.Kind, operand int64) {
	if difference < 0 {
		return counter.Decrease, -difference
	}
	return counter.Increase, difference
}
