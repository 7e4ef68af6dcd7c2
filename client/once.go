package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tally/counter"
)

// Once applies the change only if its group has seen no change with this ID within ttl. Otherwise
// nothing is changed, and the error is counter.AlreadyApplied. Use it for payments and events that
// can be delivered again after hours, when an idempotency key is long forgotten. The call can be
// repeated after any error, also after counter.OutcomeUnknown.
//
// counter.AlreadyApplied does not say who made the change. If the cluster has forgotten the call's
// idempotency key, it can have been an earlier attempt of this very call.
//
// In a [Client.Batch], the ID belongs to the group of the first operation, and counts as one more
// operation. To delete or withdraw, use [Client.DeleteKeys] or [Client.WithdrawKeys]. Once needs
// cluster level 6. A conditional Set with an ID needs level 7, and the permission to read.
func Once(id string, ttl time.Duration) CallOption {
	return func(o *callOptions) {
		o.once = new(OpOnce("", id, ttl))
	}
}

// OpOnce returns [Once] as an operation, for a batch with several IDs or with an ID of another group.
func OpOnce(group, id string, ttl time.Duration) counter.Operation {
	return counter.Operation{Kind: counter.Once, Group: group, ID: id, Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: ttl.Milliseconds()}}
}

// conditionalSetOnce sends a conditional set with an ID as a batch. Its answers are those of any
// conditional set.
func (c *Client) conditionalSetOnce(ctx context.Context, o *callOptions) (counter.Result, error) {
	o.once.Group = o.operation.Group
	var options []CallOption
	if o.keyed {
		options = append(options, IdempotencyKey(o.key))
	}
	condition := OpRequireRevision(o.operation.Group, o.condition.ModRevision())
	result, err := c.Batch(ctx, []counter.Operation{condition, *o.operation, *o.once}, options...)
	if err == nil {
		result.Outcomes = result.Outcomes[1:2]
	}
	if refusal, ok := errors.AsType[*counter.Error](err); ok {
		refusal.Operation = nil
		if refusal.Code == counter.ConditionFailed {
			refusal.Code = counter.RevisionMismatch
			err = fmt.Errorf("client: %w", refusal)
		}
	}
	return result, err
}

// addOnce adds the operation of the option Once to m. It goes last, so that the others keep their
// indexes in errors.
func (o *callOptions) addOnce(m *counter.Mutation) {
	if o.once != nil && len(m.Operations) > 0 {
		o.once.Group = m.Operations[0].Group
		m.Operations = append(slices.Clip(m.Operations), *o.once)
	}
}

// hideOnce removes the operation that addOnce has added from the answer to m.
func (o *callOptions) hideOnce(m *counter.Mutation, result counter.Result, err error) (counter.Result, error) {
	if o.once == nil || len(m.Operations) == 0 {
		return result, err
	}
	added := len(m.Operations) - 1
	if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Operation != nil && *refusal.Operation == added {
		refusal.Operation = nil
	}
	result.Outcomes = result.Outcomes[:min(added, len(result.Outcomes))]
	return result, err
}
