package bulk

import (
	"context"
	"errors"
	"slices"

	"tally/counter"
)

// dropMerged removes the additions that a run of another file has merged, and returns the number of
// removed rows. The batch itself would miss those that were recorded under other IDs than its own.
func (m Merge) dropMerged(ctx context.Context, batch *mergeBatch) (rows int, _ error) {
	for slices.ContainsFunc(batch.additions, func(a addition) bool { return m.IDs != AllIDs || a.isPlain() }) {
		ids, owners := m.lookups(batch)
		at, err := m.firstKnown(ctx, ids, &batch.additions[0].rows[0])
		if at < 0 {
			return rows, err
		}
		rows += batch.drop(owners[at].from, owners[at].to)
	}
	return rows, nil
}

// firstKnown returns the index of the first operation Once whose ID the cluster remembers, or -1. It adds
// conditions on the row's counter that contradict each other, so that no ID is recorded.
func (m Merge) firstKnown(ctx context.Context, ids []counter.Operation, row *Row) (int, error) {
	operations := slices.Clip(ids)
	for value := range int64(2) {
		required := []counter.Counter{{Key: row.Key, Value: value}}
		operations = append(operations, counter.Operation{Kind: counter.Require, Group: row.Group, Counters: required})
	}
	_, err := m.Cluster.Batch(ctx, operations)
	if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Code == counter.AlreadyApplied && refusal.Operation != nil && *refusal.Operation < len(ids) {
		return *refusal.Operation, nil
	}
	if errors.Is(err, counter.ConditionFailed) || errors.Is(err, counter.StateFull) { // a known ID precedes both
		return -1, nil
	}
	return -1, err
}

// span is a range of the additions of a batch.
type span struct{ from, to int }

// lookups returns the IDs that dropMerged asks for, and the additions that each ID stands for.
func (m Merge) lookups(batch *mergeBatch) (operations []counter.Operation, owners []span) {
	ask := func(group, id string, from, to int) {
		operations, owners = append(operations, once(group, id)), append(owners, span{from, to})
	}
	ask(batch.group, batch.id, 0, len(batch.additions))
	from := 0 // the first addition of the current group
	for i, a := range batch.additions {
		group := a.rows[0].Group
		if group != batch.additions[from].rows[0].Group {
			from = i
		}
		if m.IDs != AllIDs {
			ask(group, a.id, i, i+1)
		}
		through := a.through
		if next := i + 1; next < len(batch.additions) && batch.additions[next].rows[0].Group == group {
			through = through[:len(through)-len(batch.additions[next].through)] // the next one asks for the rest
		}
		for _, id := range through {
			ask(group, id, from, i+1)
		}
	}
	return operations, owners
}
