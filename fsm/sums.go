package fsm

import (
	"bytes"
	"math"
	"math/bits"

	"tally/counter"
)

// summedShares is the number of shares from which a counter's sums are kept up to date. Fewer shares
// are added up when needed, so that the many counters with a single share need no further memory.
const summedShares = 32

// sums adds up the shares of one counter. They are derived, and neither in snapshots nor in the hash.
type sums struct {
	count    int
	up, down wide // of the positive amounts, and of the negative ones
}

// add adds a share (sign 1) or removes it (sign -1). It ignores one that does not exist.
func (t *sums) add(sh *share, sign int) {
	if !sh.exists {
		return
	}
	t.count += sign
	amount := wideOf(int64(sign) * sh.amount) // no amount is math.MinInt64
	if sh.amount > 0 {
		t.up = t.up.plus(amount)
	} else {
		t.down = t.down.plus(amount)
	}
}

// sumsOf returns the sums of a counter. It visits fewer than summedShares shares.
func (l *ledger) sumsOf(n counter.Name) sums {
	if l.shares.Len() == 0 {
		return sums{}
	}
	var b keyBuffer
	if kept := l.sums[string(b.name(n))]; kept != nil {
		return *kept
	}
	if l.count(n) == 0 { // spares counters without shares the allocations of addUp
		return sums{}
	}
	return l.addUp(n)
}

func (l *ledger) addUp(n counter.Name) (total sums) {
	name := new(keyBuffer).name(n) // the iterator would move a caller's buffer to the heap
	for key, value := range l.shares.From(name) {
		if !bytes.HasPrefix(key, name) {
			break
		}
		sh, _ := l.parseValue("", value) // appendValue has written it
		total.add(&sh, 1)
	}
	return total
}

// updateSums is called after a share has been replaced. name is the encoded n.
func (l *ledger) updateSums(n counter.Name, name []byte, before, after *share) {
	kept := l.sums[string(name)]
	if kept == nil {
		if !before.exists && l.count(n) >= summedShares {
			l.sums[string(name)] = new(l.addUp(n))
		}
		return
	}
	kept.add(before, -1)
	kept.add(after, 1)
	if kept.count < summedShares/2 {
		delete(l.sums, string(name))
	}
}

// wide is a signed integer of 128 bits, because the shares of a counter can add up to more than an int64.
type wide struct {
	high int64
	low  uint64
}

func wideOf(value int64) wide { return wide{value >> 63, uint64(value)} }

func (w wide) plus(other wide) wide {
	low, carry := bits.Add64(w.low, other.low, 0)
	return wide{w.high + other.high + int64(carry), low}
}

// nearest returns the int64 that is nearest to w.
func (w wide) nearest() int64 {
	switch value := int64(w.low); {
	case w.high == value>>63:
		return value
	case w.high < 0:
		return math.MinInt64
	}
	return math.MaxInt64
}
