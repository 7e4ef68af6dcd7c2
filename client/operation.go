package client

import (
	"tally/counter"
)

// OpSet returns the operation of [Client.Set], for [Client.Batch].
//
// All functions that return an operation take the options of the single call, except for those that
// concern a whole request: pass [Once] and [IdempotencyKey] to Batch, and use [OpRequireRevision]
// in place of [IfRevision]. Batch returns the error for an operation with wrong arguments.
func OpSet(group string, values map[string]int64, options ...CallOption) counter.Operation {
	return withOptions(counter.Operation{Kind: counter.Set, Group: group, Counters: sorted(values)}, options)
}

// OpIncrease returns the operation of [Client.Increase].
func OpIncrease(group string, deltas map[string]int64, options ...CallOption) counter.Operation {
	return withOptions(counter.Operation{Kind: counter.Increase, Group: group, Counters: sorted(deltas)}, options)
}

// OpDecrease returns the operation of [Client.Decrease].
func OpDecrease(group string, deltas map[string]int64, options ...CallOption) counter.Operation {
	return withOptions(counter.Operation{Kind: counter.Decrease, Group: group, Counters: sorted(deltas)}, options)
}

// OpDelete returns the operation of [Client.Delete].
func OpDelete(group string, keys ...string) counter.Operation {
	return counter.Operation{Kind: counter.Delete, Group: group, Keys: keys}
}

// OpDeleteAll returns the operation of [Client.DeleteAll].
func OpDeleteAll(group string) counter.Operation {
	return counter.Operation{Kind: counter.Delete, Group: group, All: true}
}

// OpConfirmHold returns the operation of [Client.ConfirmHold].
func OpConfirmHold(group, id string) counter.Operation {
	return counter.Operation{Kind: counter.Confirm, Group: group, Hold: id}
}

// OpSettleHold returns the operation of [Client.SettleHold].
func OpSettleHold(group, id string, used map[string]int64) counter.Operation {
	return counter.Operation{Kind: counter.Confirm, Group: group, Hold: id, Counters: sorted(used)}
}

// OpReleaseHold returns the operation of [Client.ReleaseHold].
func OpReleaseHold(group, id string) counter.Operation {
	return counter.Operation{Kind: counter.Release, Group: group, Hold: id}
}

// OpContribute returns the operation of [Client.Contribute].
func OpContribute(group, user string, values map[string]int64, options ...CallOption) counter.Operation {
	return withOptions(counter.Operation{Kind: counter.Contribute, Group: group, Contributor: user, Counters: sorted(values)}, options)
}

// OpIncreaseContribution returns the operation of [Client.IncreaseContribution].
func OpIncreaseContribution(group, user string, deltas map[string]int64, options ...CallOption) counter.Operation {
	return withOptions(counter.Operation{Kind: counter.IncreaseContribution, Group: group, Contributor: user, Counters: sorted(deltas)}, options)
}

// OpWithdraw returns the operation of [Client.Withdraw].
func OpWithdraw(group, user string, keys ...string) counter.Operation {
	return counter.Operation{Kind: counter.Withdraw, Group: group, Contributor: user, Keys: keys}
}

// OpRequire returns a condition of a batch: the counters must have these values, after the earlier
// operations. A missing counter counts as 0. Otherwise the batch changes nothing, and the error is
// counter.ConditionFailed, with the index of the operation, the key and its value. [OfUser] tests
// contributions instead. Conditions need the permission to read, and cluster level 7.
func OpRequire(group string, values map[string]int64, options ...CallOption) counter.Operation {
	return withOptions(counter.Operation{Kind: counter.Require, Group: group, Counters: sorted(values)}, options)
}

// OpRequireKeys is like [OpRequire], but the values must lie within [Min] and [Max].
func OpRequireKeys(group string, keys []string, options ...CallOption) counter.Operation {
	return withOptions(counter.Operation{Kind: counter.Require, Group: group, Keys: keys}, options)
}

// OpRequireAll is like [OpRequireKeys] for all counters that the group has. With [OfUser], Min(0) and
// Max(0), it requires that a user has no contribution in the group.
func OpRequireAll(group string, options ...CallOption) counter.Operation {
	return withOptions(counter.Operation{Kind: counter.Require, Group: group, All: true}, options)
}

// OpRequireRevision is like [OpRequire] for the ModRevision of the group, which is 0 if it has no
// counters. Put it before the changes of the group.
func OpRequireRevision(group string, modRevision uint64) counter.Operation {
	return counter.Operation{Kind: counter.Require, Group: group, Condition: counter.AtModRevision(modRevision)}
}

// OfUser makes a condition test the contributions of a user instead of the counters.
func OfUser(user string) CallOption {
	return func(o *callOptions) {
		if user == "" || o.operation.Kind != counter.Require {
			o.mistake = "OfUser needs the name of a user, and applies only to conditions such as OpRequire"
		}
		o.operation.Contributor = user
	}
}

// withOptions returns the operation with its options. If they do not fit, it returns an operation
// without a kind, whose ID has the reason. See mistakeOf.
func withOptions(operation counter.Operation, options []CallOption) counter.Operation {
	o := callOptions{operation: &operation}
	for _, option := range options {
		option(&o)
	}
	switch {
	case o.mistake != "":
	case o.once != nil || o.keyed:
		o.mistake = "Once and IdempotencyKey apply to a whole batch; pass them to Batch"
	case o.condition.Checked:
		o.mistake = "an operation takes neither IfRevision nor IfAbsent; put OpRequireRevision before it"
	case o.held && operation.Hold == "":
		o.mistake = counter.CheckHold("").Detail
	}
	if o.mistake != "" {
		return counter.Operation{Group: operation.Group, ID: o.mistake}
	}
	return operation
}

// mistakeOf returns what withOptions has found wrong with o, or else describes a field of o that a
// request would leave out. It returns "" if there is no mistake.
func mistakeOf(o *counter.Operation) string {
	switch {
	case o.Kind == 0:
		return o.ID
	case o.Expiry.Ms != 0 && o.Expiry.Rule < counter.ExpireAfter:
		return "Expiry.Ms has no effect without the Rule ExpireAfter or ExpireAt; use the option client.TTL"
	case o.Expiry.IfNone && o.Expiry.Rule == counter.KeepExpiry:
		return "Expiry.IfNone has no effect without a Rule; use the option client.TTLIfNone"
	}
	return ""
}
