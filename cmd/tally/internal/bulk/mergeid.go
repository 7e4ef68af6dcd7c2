package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tally/counter"
)

// The errors of a merge whose ID is taken.
var (
	ErrOtherFile = errors.New("it names a merge of other rows, or with other flags, or one that began more than 7 days ago")
	ErrOldMerge  = errors.New("version 0.24.0 or earlier has merged some of these rows under it")
)

// thisFile is the index of the ID in Merge.identity that only a merge of the same file has.
const thisFile = 0

// identity returns the deduplication IDs that bind the merge's ID to its file. A refusal names the first
// ID that the cluster knows. Their copies make the memory quota of the file's tenant count them.
//
// The file is identified by the IDs of its requests. A version that divides a file in another way
// therefore refuses to resume the merge, instead of adding rows twice.
func (m Merge) identity() []counter.Operation {
	names := []string{m.ID, "file"}
	for rows := range parts(m.Table.fileRows, 1) {
		for r := range m.requestsOf(rows) {
			names = append(names, r.id)
		}
	}
	file, name, own := onceID(names...), onceID(m.ID, "name"), m.Table.fileRows[0].Group
	return []counter.Operation{
		once(counter.MergeGroup, file, MergeMemory), once(own, file, MergeMemory),
		once(counter.MergeGroup, name, mergeIDMemory), once(own, name, mergeIDMemory),
	}
}

// recordID returns ErrOtherFile if the ID is taken. It is atomic, so that holds also for two merges that
// start together.
func (m Merge) recordID(ctx context.Context) error {
	_, err := m.Cluster.Batch(ctx, m.identity())
	if !errors.Is(err, counter.AlreadyApplied) {
		return err
	}
	if at, _ := refusedOperation(err, 1); at == thisFile {
		return nil
	}
	return ErrOtherFile
}

// checkID is like recordID, but records nothing. It also returns ErrOldMerge.
func (m Merge) checkID(ctx context.Context) error {
	switch at, err := m.firstKnown(ctx, m.identity()); {
	case errors.Is(err, counter.Forbidden):
		return fmt.Errorf("%w\nA merge records its ID in the group %s, so the token must cover that group too", err, counter.MergeGroup)
	case err != nil || at == thisFile:
		return err
	case at >= 0:
		return ErrOtherFile
	}
	return each(ctx, batchesInFlight, parts(m.Table.fileRows, 1), func(running context.Context, rows []Row) error {
		for ids := range slices.Chunk(m.oldIDs(rows), lookupsMax) {
			if at, err := m.firstKnown(running, ids); err != nil || at >= 0 {
				return cmp.Or(err, ErrOldMerge)
			}
		}
		return nil
	})
}

// lookupsMax keeps a lookup below batchBytesMax, even if JSON escapes each byte of its groups.
const lookupsMax = 500

// firstKnown returns the index of the first ID that the cluster remembers, or -1. It adds conditions that
// contradict each other, so that no ID is recorded. These also fail below the level that a merge needs.
func (m Merge) firstKnown(ctx context.Context, ids []counter.Operation) (int, error) {
	operations := slices.Clip(ids)
	for value := range int64(2) {
		required := []counter.Counter{{Key: "merge", Value: value}}
		operations = append(operations, counter.Operation{Kind: counter.Require, Group: counter.MergeGroup, Counters: required})
	}
	switch _, err := m.Cluster.Batch(ctx, operations); {
	case errors.Is(err, counter.AlreadyApplied):
		at, _ := refusedOperation(err, len(ids))
		return at, nil
	case errors.Is(err, counter.ConditionFailed), errors.Is(err, counter.StateFull): // a known ID precedes both
		return -1, nil
	default:
		return -1, err
	}
}

// oldBatchRows is the size from which the batches of 0.24.0 took no further counter or user.
const oldBatchRows = 50

// oldIDs returns the IDs that 0.24.0 may have recorded for a part: one for each counter, for each user
// of a group, and for each group. With --low-memory it recorded only IDs of batches, of which the part's
// first one came first.
func (m Merge) oldIDs(part []Row) (ids []counter.Operation) {
	var batch []string
	batchRows := 0
	for group := range runs(part, sameGroup) {
		var counts, users []string
		name, sizes := group[0].Group, map[string]int{}
		for _, row := range group {
			if row.User == "" {
				counts = append(counts, onceID(m.ID, name, "counter", row.Key))
			} else if id := onceID(m.ID, name, "user", row.User); row.Value != 0 {
				if sizes[id]++; sizes[id] == 1 {
					users = append(users, id)
				}
			}
		}
		for _, id := range append(counts, users...) {
			if ids = append(ids, once(name, id, MergeMemory)); batchRows < oldBatchRows {
				batch, batchRows = append(batch, id), batchRows+max(1, sizes[id])
			}
		}
		if len(counts) > 0 {
			ids = append(ids, once(name, onceID(m.ID, name, "group"), MergeMemory))
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return append(ids, once(ids[0].Group, onceID(batch...), MergeMemory))
}
