package client

import (
	"cmp"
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
// In a [Client.Batch], the ID counts as one more operation, and a batch over several groups needs
// [OnceIn]. To delete or withdraw, use [Client.DeleteKeys] or [Client.WithdrawKeys]. Once needs
// cluster level 6. A conditional Set with an ID needs level 7, and the permission to read.
func Once(id string, ttl time.Duration) CallOption {
	return func(o *callOptions) {
		o.once = new(OpOnce("", id, ttl))
	}
}

// OnceIn is like [Once], but names the group that remembers the ID. Every delivery of a message must
// name the same group.
func OnceIn(group, id string, ttl time.Duration) CallOption {
	return func(o *callOptions) {
		o.once = new(OpOnce(group, id, ttl))
		if group == "" {
			o.mistake = "the group for the deduplication ID is empty"
		}
	}
}

// OpOnce returns [OnceIn] as an operation, for a batch with several IDs.
func OpOnce(group, id string, ttl time.Duration) counter.Operation {
	return counter.Operation{Kind: counter.Once, Group: group, ID: id, Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: ttl.Milliseconds()}}
}

// conditionalSetOnce sends a conditional set with an ID as a batch. Its answers are those of any
// conditional set.
func (c *Client) conditionalSetOnce(ctx context.Context, o *callOptions) (counter.Result, error) {
	o.once.Group = cmp.Or(o.once.Group, o.operation.Group)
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
// indexes in errors. It does not choose among groups, because the next delivery may have another order.
func (o *callOptions) addOnce(m *counter.Mutation) error {
	if o.once == nil || len(m.Operations) == 0 {
		return nil
	}
	if o.once.Group == "" {
		o.once.Group = m.Operations[0].Group
		if slices.ContainsFunc(m.Operations, func(other counter.Operation) bool { return other.Group != o.once.Group }) {
			return invalid(counter.Errorf(counter.InvalidRequest, "the batch has several groups, so name the group that remembers its ID: use OnceIn instead of Once"))
		}
	}
	m.Operations = append(slices.Clip(m.Operations), *o.once)
	return nil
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
