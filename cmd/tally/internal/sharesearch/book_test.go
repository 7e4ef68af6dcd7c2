package sharesearch

import (
	"errors"
	"fmt"
)

// The two counters. The first is the value of a plain Redis key, so that all Redis commands reach it.
const (
	a = iota
	b
)

var (
	keys    = [2]string{"value", "b"}
	holdIDs = [2]string{"first", "second"}
)

// The users. The contribution of the viewer has a deadline.
const (
	voter = iota
	viewer
)

var users = [2]string{"voter", "viewer"}

// book is what a caller believes after the responses so far. Sequences with equal books need to be
// continued only once.
type book struct {
	counters [2]account
	holds    [2]hold
}

type account struct {
	exists bool
	own    int64    // the value without holds and contributions
	given  [2]int64 // by user
}

type hold struct {
	confirmed bool
	parts     [2]part // by counter
}

type part struct {
	fate   fate
	amount int64
}

// fate says what has become of a hold on one counter.
type fate uint8

const (
	absent  fate = iota
	open         // the amount is held
	expired      // with its counter, which a settlement may still name
	lost         // a write has ended it, but not the rest of the hold
)

func (h *hold) has(f fate) bool { return h.parts[a].fate == f || h.parts[b].fate == f }

// settled returns the value that a counter has when its holds are released.
func (k *book) settled(c int) int64 {
	return k.counters[c].own + k.counters[c].given[voter] + k.counters[c].given[viewer]
}

// held adds up those open holds of a counter whose amounts have the sign.
func (k *book) held(c int, sign int64) (sum int64) {
	for _, h := range k.holds {
		if p := h.parts[c]; p.amount*sign > 0 {
			sum += p.amount
		}
	}
	return sum
}

// values returns what a read must show.
func (k *book) values() map[string]int64 {
	values := map[string]int64{}
	for c, key := range keys {
		if k.counters[c].exists {
			values[key] = k.settled(c) + k.held(c, 1) + k.held(c, -1)
		}
	}
	return values
}

func (k *book) hasHolds() bool { return k.holds[0].has(open) || k.holds[1].has(open) }

func (k *book) hasShares() bool {
	return k.hasHolds() || k.counters[a].given != [2]int64{} || k.counters[b].given != [2]int64{}
}

func (k *book) add(c int, amount int64) {
	k.counters[c].exists = true
	k.counters[c].own += amount
}

func (k *book) contribute(c, user int, amount int64) {
	k.counters[c].exists = k.counters[c].exists || amount != 0
	k.counters[c].given[user] = amount
}

// set promises a value that no hold changes later. A 0 is a reset, and any other value corrects the total
// of the contributions.
func (k *book) set(c int, value int64) {
	k.endHolds(c, lost)
	if value == 0 {
		k.counters[c].given = [2]int64{}
	}
	k.add(c, value-k.settled(c))
}

// replace makes the first counter the only one, as SET does.
func (k *book) replace(value int64) {
	k.set(a, value)
	k.delete(b)
}

func (k *book) delete(counters ...int) {
	for _, c := range counters {
		k.counters[c] = account{}
		k.endHolds(c, lost)
	}
}

func (k *book) expire(c int) {
	k.counters[c] = account{}
	k.endHolds(c, expired)
}

// endHolds ends the holds on one counter. A hold that is open nowhere else is over.
func (k *book) endHolds(c int, f fate) {
	for i := range k.holds {
		h := &k.holds[i]
		if h.parts[c].fate == open {
			h.parts[c] = part{fate: f}
		}
		if !h.has(open) {
			h.parts = [2]part{}
		}
	}
}

// take deletes a counter whose value was reported to the caller, who will use it as final.
func (k *book) take(c int, told int64) error {
	if want := k.settled(c); told != want {
		return fmt.Errorf("the caller has taken %d, but only %d are certain", told, want)
	}
	k.delete(c)
	return nil
}

var errAppliedTwice = errors.New("a write with the ID of a confirmed hold has succeeded, so an order can count twice")

func (k *book) hold(h int, amount int64, counters ...int) error {
	if k.holds[h].confirmed {
		return errAppliedTwice
	}
	for _, c := range counters {
		k.counters[c].exists = true
		k.holds[h].parts[c] = part{open, amount}
	}
	return nil
}

func (k *book) release(h int) error {
	if k.holds[h].confirmed {
		return errAppliedTwice
	}
	k.holds[h] = hold{}
	return nil
}

// confirm ends a hold. With keeps, its amounts stay.
func (k *book) confirm(h int, keeps bool) error {
	switch ended := &k.holds[h]; {
	case !ended.has(open):
		return errors.New("a hold that had ended was confirmed")
	case ended.has(lost):
		return errors.New("a hold was confirmed, although it had ended on one of its counters")
	}
	for c, p := range k.holds[h].parts {
		if keeps {
			k.counters[c].own += p.amount
		}
	}
	k.holds[h] = hold{confirmed: true}
	return nil
}

// within checks the promise of a bound: whichever holds are released, the counter does not cross it.
func (k *book) within(c int, least, most int64) error {
	if low, high := k.settled(c)+k.held(c, -1), k.settled(c)+k.held(c, 1); low < least || high > most {
		return fmt.Errorf("a write with a bound has succeeded, but the counter can end anywhere from %d to %d", low, high)
	}
	return nil
}

// reload is an export that is imported into an empty group. Nothing temporary may become permanent.
func (k *book) reload(withUsers bool) {
	for c := range keys {
		k.endHolds(c, lost)
		if one := &k.counters[c]; !withUsers {
			one.own, one.given = one.own+one.given[voter], [2]int64{}
		}
	}
}
