package counter

import (
	"cmp"
	"slices"
	"strings"
)

// Counter is a key and a value. In a request, Value is the operand of the operation.
type Counter struct {
	Key   string
	Value int64
}

// Operation changes or tests one group. Package client has functions that return operations, such as
// OpDecrease.
//
// Require tests that Counters have their values, or that the counters in Keys, or All that the group
// has, lie within Bounds. With a Contributor, it tests that user's contributions instead. What is
// missing counts as 0. It also tests its Condition. Its refusal is always ConditionFailed.
type Operation struct {
	Kind  Kind
	Group string
	// Counters are the keys with their new values or operands, in the caller's order. No key occurs
	// twice. Counters is nil for Delete, Release, Withdraw and Once.
	//
	// For Confirm, Counters is nil or has the amounts that were used, from 0 up to the held ones and
	// without a sign. The rest is undone. On other counters, all of the hold is confirmed.
	Counters []Counter
	// Keys are the keys to delete or to withdraw from. No key occurs twice. Empty if All is set.
	Keys []string
	// All deletes every counter of the group.
	All bool
	// Condition must be true, or the whole mutation is refused with RevisionMismatch.
	Condition Condition
	// Bounds limit the new values of the counters. They are valid for Increase, Decrease, Contribute
	// and IncreaseContribution.
	Bounds Bounds
	// Expiry sets when the counters expire, or the hold or the contributions if the operation has
	// them. It is not valid for Delete and Withdraw.
	Expiry Expiry
	// Hold, if set, is the ID of a hold: an increase or decrease that is undone at a deadline. A
	// later mutation with the same ID replaces the hold's amounts on the counters that it names, and
	// the deadline on all of them. Confirm and Release end the hold.
	Hold string
	// Existing refuses the mutation with CounterNotFound if one of Counters does not exist.
	Existing bool
	// Inherit gives a counter that Set, Increase or Decrease creates the expiry that all counters of
	// its group share, if they do. So a group can expire as a whole. Expiry takes precedence.
	Inherit bool
	// Whole makes the only element of Counters stand for its group, which is a key of Redis. A Set
	// deletes the other counters. An Increase, which must be by 0, gives its Expiry to all counters
	// that the group has, and reports the last one. Both need an Expiry, and so the right to delete.
	Whole bool
	// Keep makes a Set or a Contribute change only those counters or contributions that do not exist
	// yet, or whose new value is better. The others also keep their expiry. Outcome.Changed reports
	// whether there was a change. A contribution cannot store 0, so a 0 that would be the best
	// value is refused with InvalidRequest.
	Keep Keep
	// Tiebreak orders the contributions that reach equal values in one mutation: the smaller one is
	// ranked first, and then the smaller user. It is between 0 and BatchOperationsMax.
	Tiebreak int64
	// Contributor is the user whose contributions Contribute, IncreaseContribution and Withdraw
	// change. A contribution of 0 is the same as none.
	Contributor string
	// Exclusive names counters of the group from which the Contributor's contributions are withdrawn,
	// except for those in Counters.
	Exclusive []string
	// ContributionMax, unless 0, refuses the mutation with OutOfBounds if a contribution would rise
	// above it or fall below 0.
	ContributionMax int64
	// ID is what Once records for the group, until Expiry. While it is recorded, each mutation with
	// Once, this group and this ID is refused with AlreadyApplied.
	ID string
}

// Keep says which of two values is better. The numbers are on disk and on the wire: never reorder or
// reuse them.
type Keep uint8

// The values of Operation.Keep. With 0, a new value always replaces the old one.
const (
	KeepHighest Keep = 1
	KeepLowest  Keep = 2
)

var keepWords = map[Keep]string{KeepHighest: "highest", KeepLowest: "lowest"}

// String returns "highest", "lowest", or "" for any other value.
func (k Keep) String() string { return keepWords[k] }

// ParseKeep is the inverse of Keep.String.
func ParseKeep(word string) (Keep, *Error) {
	for k, known := range keepWords {
		if word == known {
			return k, nil
		}
	}
	return 0, Errorf(InvalidRequest, "%s is neither \"highest\" nor \"lowest\"", quote(word)).WithParam("keep")
}

// Bounds limit the new value of each counter that an operation changes. The zero value imposes no
// limits. A counter that is already out of bounds can still move towards them. An operation with
// bounds and a negative amount needs the bound towards which that amount moves the counter.
type Bounds struct {
	// The limits are unexported, because a literal that sets one to 0 would be the zero value.
	min, max int64
	// HasMin says that there is a minimum, which is checked if the change lowers the value. HasMax
	// says that there is a maximum, which is checked if it raises the value.
	HasMin, HasMax bool
	// Clamp applies as much of the change as fits. Without it, the whole mutation is refused with
	// OutOfBounds.
	Clamp bool
}

// WithMin returns b with this minimum.
func (b Bounds) WithMin(limit int64) Bounds {
	b.min, b.HasMin = limit, true
	return b
}

// WithMax returns b with this maximum.
func (b Bounds) WithMax(limit int64) Bounds {
	b.max, b.HasMax = limit, true
	return b
}

// Min returns the minimum, which applies only if HasMin is set.
func (b Bounds) Min() int64 { return b.min }

// Max returns the maximum, which applies only if HasMax is set.
func (b Bounds) Max() int64 { return b.max }

// Condition makes an operation depend on the group's modRevision. The zero value is always true.
type Condition struct {
	// Checked enables the condition.
	Checked bool
	// modRevision is unexported, because a literal that sets it to 0 would be the zero value.
	modRevision uint64
}

// AtModRevision returns the condition that the group has this modRevision. 0 means that the group
// must have no counters.
func AtModRevision(modRevision uint64) Condition {
	return Condition{Checked: true, modRevision: modRevision}
}

// ModRevision returns the required modRevision, which applies only if Checked is set.
func (c Condition) ModRevision() uint64 { return c.modRevision }

// Caller identifies the user who sent a request.
type Caller struct {
	// User is the name of the user, "" for an anonymous caller.
	User string
	// Limited means that the call limit applies to User.
	Limited bool
}

// UnderLimit reports whether the caller's calls are counted. Anonymous callers have no limit.
func (c Caller) UnderLimit() bool { return c.Limited && c.User != "" }

// Mutation is the change made by one request, stored as one Raft log entry. Its operations are
// applied in order, and atomically unless Independent is set.
type Mutation struct {
	Operations []Operation
	// Independent means that a refused operation does not stop the others. The outcome of the
	// refused operation says why. Such a mutation has no idempotency key.
	Independent bool
	// Batch means that the caller sent a list of operations. Only then do errors contain the
	// index of an operation.
	Batch bool
	Caller
	// RequestID is for logs and traces. It has no effect.
	RequestID string
	// IdempotencyKey lets the state machine recognise retries. "" means none.
	IdempotencyKey string
	// Decision is nil unless the leader has made the mutation from a transaction. Such a mutation may
	// have no operations.
	Decision *Decision
}

// Check performs the validation that does not depend on the current state. It is called by the node
// that receives the request and again by the leader, but not by the state machine.
func (m *Mutation) Check() *Error {
	if len(m.Operations) == 0 && m.Decision == nil {
		return Errorf(InvalidRequest, "there is no operation; send at least one")
	}
	if len(m.Operations) > BatchOperationsMax {
		return Errorf(InvalidRequest, "the batch has %d operations; at most %d are allowed", len(m.Operations), BatchOperationsMax)
	}
	if err := CheckUser(m.User); err != nil {
		return err
	}
	if len(m.RequestID) > RequestIDBytesMax {
		return Errorf(InvalidRequest, "the request ID has %d bytes; at most %d are allowed", len(m.RequestID), RequestIDBytesMax)
	}
	if err := CheckIdempotencyKey(m.IdempotencyKey); err != nil {
		return err
	}
	if m.Independent && m.IdempotencyKey != "" {
		return Errorf(InvalidRequest, "independent operations have no idempotency key; send each with its own")
	}
	for i := range m.Operations {
		if err := m.Operations[i].check(); err != nil {
			if m.Batch {
				err.Operation = new(i)
			}
			return err
		}
	}
	return cmp.Or(m.checkIDs(), m.checkHolds())
}

// check validates o. Which options fit which kind is in option.go; only their values are checked here.
func (o *Operation) check() *Error {
	if o.isSimple() && len(o.Counters) == 1 {
		return cmp.Or(CheckGroup(o.Group), CheckKey(o.Counters[0].Key))
	}
	info := o.Kind.Info()
	if info.Word == "" {
		return Errorf(InvalidRequest, "operation kind %d is unknown; use one of %s", o.Kind, strings.Join(KindWords(), ", "))
	}
	if err := cmp.Or(CheckGroup(o.Group), o.checkOptions(), o.checkContribution(), o.checkHold(), o.Bounds.check(), o.checkSigns(), o.Expiry.check()); err != nil {
		return err
	}
	switch {
	case o.Whole && !o.canBeWhole():
		return Errorf(InvalidRequest, "only a set or an increase by 0, of one counter and with an expiry, applies to a whole group")
	case o.Keep > KeepLowest, o.Keep != 0 && (o.Whole || len(o.Exclusive) > 0):
		return Errorf(InvalidRequest, "\"keep\" is \"highest\" or \"lowest\", and cannot be combined with \"exclusive\"").WithParam("keep")
	case o.Kind == Once:
		return o.checkOnce()
	case o.Kind == Require:
		return o.checkRequire()
	case info.EndsHold && o.Counters == nil:
		return nil
	case info.EndsHold && slices.ContainsFunc(o.Counters, func(c Counter) bool { return c.Value < 0 }):
		return Errorf(InvalidRequest, "an amount is negative; send how much was used without a sign, also for the hold of a decrease").WithParam("counters")
	case info.TakesKeys:
		return o.checkKeys()
	}
	return o.checkCounters()
}

func (o *Operation) checkCounters() *Error {
	switch {
	case len(o.Counters) == 0:
		return Errorf(InvalidRequest, "\"counters\" is empty; name at least one counter to %s", o.Kind)
	case len(o.Counters) > GroupCountersMax:
		return Errorf(TooManyCounters, "%d counters are named; a group holds at most %d", len(o.Counters), GroupCountersMax)
	}
	return checkDistinct(o.Counters, func(c Counter) string { return c.Key })
}

// checkDistinct checks the keys of a short list, and that none occurs twice.
func checkDistinct[T any](list []T, keyOf func(T) string) *Error {
	for i, one := range list {
		key := keyOf(one)
		if err := CheckKey(key); err != nil {
			return err
		}
		if slices.ContainsFunc(list[:i], func(before T) bool { return keyOf(before) == key }) {
			return Errorf(InvalidRequest, "the key %s is named twice; name each key once", quote(key))
		}
	}
	return nil
}

func (o *Operation) canBeWhole() bool {
	return len(o.Counters) == 1 && o.Hold == "" && o.Expiry.Rule != KeepExpiry && !o.Expiry.IfNone &&
		(o.Kind == Set || o.Counters[0].Value == 0)
}

func (o *Operation) checkHold() *Error {
	ends := o.Kind.Info().EndsHold
	switch {
	case !ends && o.Hold == "":
		return nil
	case !ends && (o.Expiry.Rule < ExpireAfter || o.Expiry.IfNone || o.Expiry.Existing):
		return Errorf(InvalidRequest, "a hold needs a \"ttl\" with a duration or a time, after which it is undone").WithParam("ttl")
	}
	return CheckHold(o.Hold)
}

func (b *Bounds) check() *Error {
	switch {
	case *b == Bounds{}:
	case !b.HasMin && !b.HasMax:
		return Errorf(InvalidRequest, "\"clamp\" has no effect without \"min\" or \"max\"; add one of them").WithParam("clamp")
	case b.HasMin && b.HasMax && b.min > b.max:
		return Errorf(InvalidRequest, "\"min\" is %d, which is more than \"max\", %d", b.min, b.max).WithParam("min")
	}
	return nil
}

// checkSigns refuses a negative amount that would move its counter away from the only bound. Such an
// amount usually comes from a user, and would turn an order into a refund that nothing limits.
func (o *Operation) checkSigns() *Error {
	has, lacks, unbounded := "max", "min", o.Bounds.HasMax && !o.Bounds.HasMin
	if o.Kind == Decrease {
		has, lacks, unbounded = "min", "max", o.Bounds.HasMin && !o.Bounds.HasMax
	}
	if !unbounded || o.Kind == Require {
		return nil
	}
	for _, c := range o.Counters {
		if c.Value < 0 {
			return Errorf(InvalidRequest, "the amount %d for %s is negative, so %q does not limit it; nothing was changed; send a positive amount, or if negative amounts are intended, also send %q",
				c.Value, quote(c.Key), has, lacks).WithParam(lacks)
		}
	}
	return nil
}

func (o *Operation) checkKeys() *Error {
	switch {
	case o.All && len(o.Keys) > 0:
		return Errorf(InvalidRequest, "%s takes either \"keys\" or \"all\", not both", o.Kind)
	case !o.All && len(o.Keys) == 0:
		return Errorf(InvalidRequest, "%s needs \"keys\", or \"all\": true for every counter of the group (in a URL: key=NAME, or all=true); if your list is empty, leave the operation out", o.Kind)
	case len(o.Keys) > DeleteKeysMax:
		return Errorf(InvalidRequest, "%d keys are named; at most %d are allowed", len(o.Keys), DeleteKeysMax)
	}
	return checkDistinct(o.Keys, func(key string) string { return key })
}
