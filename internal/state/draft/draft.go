// Package draft describes transactions: programs that read groups, decide, and change them. A
// program runs on the leader against a Draft, which records what it has seen and what it wants. The
// leader proposes that as one mutation with a counter.Decision.
package draft

import (
	"context"
	"maps"
	"slices"
	"strings"

	"tally/counter"
	"tally/internal/state/arithmetic"
)

// Transaction is the request to run a program.
type Transaction struct {
	counter.Caller
	RequestID      string
	IdempotencyKey string
	// Request identifies the program, if there is an idempotency key.
	Request counter.Digest
	// Watched are groups that must not have changed since a read at revision WatchedAt or earlier.
	// Otherwise the transaction is refused with counter.RevisionMismatch.
	Watched   []Watch
	WatchedAt uint64
	// Program is for the Interpreter.
	Program []byte
	// ReadOnly means that the program changes no group, so it can be repeated. Only the node that
	// received the request knows this.
	ReadOnly bool
}

// Watch is a group and the modRevision that it must have.
type Watch struct {
	Group       string
	ModRevision uint64
}

// Interpreter returns the program of a transaction.
type Interpreter func(*Transaction) (Program, *counter.Error)

// Program returns the reply to a transaction. It may run several times, each time with a new draft.
// An error refuses the transaction at once, so it must not reveal what the program has read.
type Program func(context.Context, *Draft) ([]byte, *counter.Error)

// Draft is the state as one run of a program sees and changes it.
type Draft struct {
	// NowMs is the time of the run, in Unix milliseconds.
	NowMs int64
	// Urgent means that all other transactions wait for this run. A program that would take long gives
	// up with counter.Overloaded, and runs again without Urgent.
	Urgent bool
	// GuardsShares means that the cluster's level lets the state machine check what a program cannot see:
	// the premises of Carry, and bounds beside holds.
	GuardsShares bool
	// Source returns all counters of a group. The draft does not change the result.
	Source func(group string) counter.Reading

	// Groups are those that the program has used, and Operations are its changes.
	Groups     []*Group
	Operations []counter.Operation
	// Carried has the premises of Carry.
	Carried []counter.Premise

	byID map[string]*Group
	undo []counter.Reading // for each operation, its group before it
	// carriedAt has for each of Carried the number of operations before it.
	carriedAt []int
}

// Group is a group that a program has used.
type Group struct {
	Before, After counter.Reading
	Aspect        counter.Aspect // what the program has learned about Before
	Changes       int            // number of operations
}

// Has reports whether the program has used a group.
func (d *Draft) Has(group string) bool { return d.byID[group] != nil }

// Read returns a group with the changes so far. Unless aspect is counter.AspectValues, the caller
// must not use the values: then others can change them without a conflict.
func (d *Draft) Read(group string, aspect counter.Aspect) counter.Reading {
	return d.use(group, aspect).After
}

func (d *Draft) use(id string, aspect counter.Aspect) *Group {
	g := d.byID[id]
	if g == nil {
		found := withoutExpired(d.Source(id), d.NowMs)
		g = &Group{Before: found, After: found}
		if d.byID == nil {
			d.byID = map[string]*Group{}
		}
		d.byID[id], d.Groups = g, append(d.Groups, g)
	}
	g.Aspect = max(g.Aspect, aspect)
	return g
}

// HasExpired reports whether a counter of r expires by the given time.
func HasExpired(r *counter.Reading, nowMs int64) bool {
	return slices.ContainsFunc(r.Counters, func(c counter.Counter) bool { return expired(r, c, nowMs) })
}

func expired(r *counter.Reading, c counter.Counter, nowMs int64) bool {
	expiresMs := r.Expires[c.Key]
	return expiresMs != 0 && expiresMs <= nowMs
}

func withoutExpired(r counter.Reading, nowMs int64) counter.Reading {
	if HasExpired(&r, nowMs) {
		r.Counters = slices.DeleteFunc(slices.Clone(r.Counters), func(c counter.Counter) bool { return expired(&r, c, nowMs) })
		r.Expires = maps.Clone(r.Expires)
		maps.DeleteFunc(r.Expires, func(_ string, expiresMs int64) bool { return expiresMs <= nowMs })
	}
	return r
}

// Apply adds an operation, and returns what the state machine will make of it. The operation is a
// Set, an Increase, a Decrease or a Delete. Its only options are Inherit, ExpireNever, ExpireAt
// with a time in the future, and bounds that the new value does not cross. The values in the outcome of an Increase by 0 must not be used.
func (d *Draft) Apply(o counter.Operation) (counter.Outcome, *counter.Error) {
	aspect := counter.AspectShape
	if o.Kind != counter.Set && slices.ContainsFunc(o.Counters, func(c counter.Counter) bool { return c.Value != 0 }) {
		aspect = counter.AspectValues
	}
	if !d.GuardsShares {
		o.Bounds = counter.Bounds{}
	}
	g := d.use(o.Group, aspect)
	after := counter.Reading{Group: o.Group, Counters: slices.Clone(g.After.Counters), Expires: maps.Clone(g.After.Expires)}
	outcome := counter.Outcome{Group: o.Group}
	if o.Kind == counter.Delete {
		remove(&after, &o, &outcome)
		if len(after.Counters) == len(g.After.Counters) {
			return outcome, nil
		}
	}
	for _, given := range o.Counters {
		if err := d.change(&after, &o, given, &outcome); err != nil {
			return counter.Outcome{}, err
		}
	}
	d.Operations, d.undo = append(d.Operations, o), append(d.undo, g.After)
	g.After = after
	g.Changes++
	return outcome, nil
}

// Carry says that the next operations rename, copy, take or replace the value of a counter. The
// transaction then fails if the counter has the shares that aspect excludes. A program cannot create
// shares, so a counter that it has deleted before has none.
func (d *Draft) Carry(n counter.Name, aspect counter.Aspect) {
	wasDeleted := slices.ContainsFunc(d.Operations, func(o counter.Operation) bool {
		return o.Kind == counter.Delete && o.Group == n.Group && (o.All || slices.Contains(o.Keys, n.Key))
	})
	if d.GuardsShares && !wasDeleted {
		d.Carried = append(d.Carried, counter.Premise{Group: n.Group, Aspect: aspect, Key: n.Key})
		d.carriedAt = append(d.carriedAt, len(d.Operations))
	}
}

// RollBack removes all but the first count operations, and the calls of Carry after them.
// What the program has read stays a premise.
func (d *Draft) RollBack(count int) {
	for i := len(d.Operations) - 1; i >= count; i-- {
		g := d.byID[d.Operations[i].Group]
		g.After = d.undo[i]
		g.Changes--
	}
	d.Operations, d.undo = d.Operations[:count], d.undo[:count]
	kept, _ := slices.BinarySearch(d.carriedAt, count)
	d.Carried, d.carriedAt = d.Carried[:kept], d.carriedAt[:kept]
}

func remove(r *counter.Reading, o *counter.Operation, outcome *counter.Outcome) {
	r.Counters = slices.DeleteFunc(r.Counters, func(c counter.Counter) bool {
		switch {
		case o.All:
			outcome.DeletedCount++
		case slices.Contains(o.Keys, c.Key):
			outcome.Deleted = append(outcome.Deleted, c.Key)
		default:
			return false
		}
		delete(r.Expires, c.Key)
		return true
	})
}

func (d *Draft) change(r *counter.Reading, o *counter.Operation, given counter.Counter, outcome *counter.Outcome) *counter.Error {
	at, found := slices.BinarySearchFunc(r.Counters, given.Key, func(c counter.Counter, key string) int { return strings.Compare(c.Key, key) })
	old, expiresMs := int64(0), r.Expires[given.Key]
	if found {
		old = r.Counters[at].Value
	}
	value, fits := arithmetic.Compute(o.Kind, old, given.Value)
	switch {
	case !fits:
		return counter.Errorf(counter.OutOfRange, "the result would not fit a signed 64-bit integer")
	case found:
	case len(r.Counters) == counter.GroupCountersMax:
		return counter.Errorf(counter.TooManyCounters, "a group holds at most %d counters", counter.GroupCountersMax)
	default:
		if o.Inherit {
			expiresMs = arithmetic.SharedExpiry(r.Counters, func(c counter.Counter) int64 { return r.Expires[c.Key] })
		}
		r.Counters = slices.Insert(r.Counters, at, counter.Counter{Key: given.Key})
		if o.Kind == counter.Set {
			outcome.Created++
		}
	}
	r.Counters[at].Value = value
	outcome.Counters = append(outcome.Counters, r.Counters[at])
	if arithmetic.SetsExpiry(&o.Expiry, expiresMs) {
		expiresMs = arithmetic.ExpiryTime(&o.Expiry, d.NowMs)
	}
	switch {
	case expiresMs == 0:
		delete(r.Expires, given.Key)
	case r.Expires == nil:
		r.Expires = map[string]int64{given.Key: expiresMs}
	default:
		r.Expires[given.Key] = expiresMs
	}
	return nil
}
