// Package quota limits the memory of the groups under a prefix. It only reads the state, so nodes
// with different quotas still reach the same state.
//
//	setting -> rules       which prefixes of a group ID have a quota
//	state   -> accounts    Sweep measures all prefixes on every node; Remeasure measures due ones
//	write   -> Check       the leader refuses additions to a prefix that was measured as full
//	        -> Note        an applied write makes its prefix due once the prefix may be full
//
// Only measurements refuse writes. Estimates decide when to measure, so a wrong estimate costs CPU
// time or lets a prefix grow for longer, but never refuses a tenant that has room.
package quota

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"tally/counter"
	"tally/internal/inspect"
)

const (
	// nearlyFull is the share of its quota from which a prefix is reported.
	nearlyFull = 0.8
	// entryBytes is a generous estimate of a new counter, hold or contribution, without its names.
	entryBytes = 192
)

// State is the part of fsm.Machine that a Tracker reads.
type State interface {
	AppliedIndex() uint64
	HasAllAt(m *counter.Mutation, timeMs int64) bool
	MeasureGroups(prefix, after string, visit func(id string, size inspect.Size)) (next string)
}

// Tracker enforces the quotas of one node. Its methods may be called from any goroutine.
type Tracker struct {
	state State
	rules []rule
	wake  chan struct{} // holds a value when due may have elements
	swept atomic.Bool   // all prefixes have been measured at least once

	mu sync.Mutex // taken inside the state's lock, so it is never held during a call of state
	// accounts lacks idle prefixes below half of their quota, because there can be millions.
	accounts map[string]*account
	due      map[string]int // the prefixes that wait for Remeasure, each with the index of its rule
	begun    uint64         // how many measurements of a prefix have begun
}

// account is what is known about one prefix.
type account struct {
	rule     int    // its index
	written  int64  // the estimates of all noted writes
	latest   uint64 // Tracker.begun when the account was created or its latest measurement began
	measured measurement
}

// measurement is the size of a prefix. Its other fields are from the moment when it began.
type measurement struct {
	bytes   int64
	number  uint64 // of Tracker.begun
	written int64  // of the account
}

// New returns a tracker for a setting that Validate accepts.
func New(setting map[string]uint64, state State) *Tracker {
	return &Tracker{state: state, rules: rulesOf(setting), wake: make(chan struct{}, 1), accounts: map[string]*account{}, due: map[string]int{}}
}

// Check returns a definite error if m would add a counter, a hold or a contribution to a full prefix.
// timeMs is the log time at which m would be applied.
func (t *Tracker) Check(m *counter.Mutation, timeMs int64) *counter.Error {
	for rule := range t.rules {
		for i := range m.Operations {
			prefix := t.limited(rule, m.Operations[i].Group)
			if prefix == "" || m.Operations[i].Kind == counter.Once || !t.isFull(prefix) || t.state.HasAllAt(&counter.Mutation{Operations: m.Operations[i : i+1]}, timeMs) {
				continue
			}
			if t.state.HasAllAt(m, timeMs) { // m repeats a deduplication ID, which its sender must learn
				return nil
			}
			t.charge(rule, prefix, 0) // something may have expired since the measurement
			return refusal(m, prefix, t.rules[rule].bytesMax)
		}
	}
	return nil
}

func refusal(m *counter.Mutation, prefix string, bytesMax int64) *counter.Error {
	// Nodes renew the presence of many users in one mutation, and show its error to all of them.
	// The error names no prefix if other tenants are among them.
	isOutside := func(o counter.Operation) bool { return !strings.HasPrefix(o.Group, prefix) }
	if m.Limited && m.User == "" && slices.ContainsFunc(m.Operations, isOutside) {
		return counter.Errorf(counter.StateFull, "a prefix has reached its memory quota, and the write would add to it; delete data, or raise --prefix-bytes-max")
	}
	return counter.Errorf(counter.StateFull, "the prefix %q has reached its memory quota of %d bytes, and the write would add to it; delete data under this prefix, or raise --prefix-bytes-max", prefix, bytesMax)
}

func (t *Tracker) isFull(prefix string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.accounts[prefix]
	return a != nil && a.measured.bytes >= t.rules[a.rule].bytesMax
}

// Note records an applied mutation. It assumes that every operation has added data, which is cheaper
// than finding out.
func (t *Tracker) Note(m *counter.Mutation) {
	for rule := range t.rules {
		for i := range m.Operations {
			o := &m.Operations[i]
			if prefix := t.limited(rule, o.Group); prefix != "" {
				bytes := 0
				for _, c := range o.Counters {
					bytes += entryBytes + 3*(len(o.Group)+len(c.Key)+len(o.Hold)+len(o.Contributor)) // names are also in indexes
				}
				t.charge(rule, prefix, int64(bytes))
			}
		}
	}
}

// charge makes a prefix due if the writes since its measurement may have used up its room. A full
// prefix has no room, so any write makes it due, including a delete.
func (t *Tracker) charge(rule int, prefix string, bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, bytesMax := t.account(rule, prefix), t.rules[rule].bytesMax
	a.written += bytes
	if a.written-a.measured.written >= bytesMax-max(a.measured.bytes, bytesMax/2) {
		t.makeDue(rule, prefix)
	}
}

// account returns the account of a prefix, and creates it if necessary. The caller holds t.mu.
func (t *Tracker) account(rule int, prefix string) *account {
	if t.accounts[prefix] == nil {
		t.accounts[strings.Clone(prefix)] = &account{rule: rule, latest: t.begun}
	}
	return t.accounts[prefix]
}

// makeDue queues a prefix for Remeasure. The caller holds t.mu.
func (t *Tracker) makeDue(rule int, prefix string) {
	if _, queued := t.due[prefix]; !queued {
		t.due[strings.Clone(prefix)] = rule
		select {
		case t.wake <- struct{}{}:
		default:
		}
	}
}

// NearlyFull returns the prefixes that use at least 80% of their quota, the fullest first.
func (t *Tracker) NearlyFull() (quotas []inspect.Quota) {
	t.mu.Lock()
	for prefix, a := range t.accounts {
		if q := (inspect.Quota{Prefix: prefix, Bytes: a.measured.bytes, BytesMax: t.rules[a.rule].bytesMax}); q.Share() >= nearlyFull {
			quotas = append(quotas, q)
		}
	}
	t.mu.Unlock()
	slices.SortFunc(quotas, func(a, b inspect.Quota) int {
		return cmp.Or(cmp.Compare(b.Share(), a.Share()), strings.Compare(a.Prefix, b.Prefix))
	})
	return quotas
}
