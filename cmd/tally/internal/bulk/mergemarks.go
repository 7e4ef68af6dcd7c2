package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/counter"
)

// mark says that some merge has added to a counter within MergeMemory. It is a deduplication ID that,
// unlike the others, does not depend on the merge's ID. A merge that is short of memory marks whole
// groups instead, with an empty key.
type mark struct{ group, key string }

type markSet map[mark]bool

func (s markSet) add(marks []mark) {
	for _, k := range marks {
		s[k] = true
	}
}

// first returns the operation that records the mark if the counter has none.
func (k mark) first() counter.Operation { return once(k.group, onceID("", "mark", k.key)) }

// again returns the operation that prolongs the mark. An ID cannot be renewed, so time is divided into
// periods of MergeMemory, which use two further IDs in turn. Each lasts until the next period ends.
func (k mark) again(nowMs int64) counter.Operation {
	periodMs := MergeMemory.Milliseconds()
	o := once(k.group, onceID("", "mark", k.key, strconv.FormatInt(nowMs/periodMs%2, 10)))
	o.Expiry.Ms = 2*periodMs - nowMs%periodMs
	return o
}

// all returns an operation for each ID that the mark can have.
func (k mark) all() []counter.Operation {
	return []counter.Operation{k.first(), k.again(0), k.again(MergeMemory.Milliseconds())}
}

// newMarks returns the marks that a batch must record.
func (m Merge) newMarks(batch *mergeBatch) (marks []mark) {
	if m.IDs == BatchIDs {
		return nil
	}
	for _, a := range batch.additions {
		for _, row := range a.rows {
			k := mark{row.Group, row.Key}
			if m.IDs == fewIDs {
				k.key = ""
			}
			if !batch.handled[k] && !slices.Contains(marks, k) {
				marks = append(marks, k)
			}
		}
	}
	return marks
}

// markAgain records marks of which some exist. Each is a write of its own, because a refusal names only
// one ID of a batch. The client sends these writes together.
func (m Merge) markAgain(ctx context.Context, marks []mark) error {
	var writes errgroup.Group
	for _, k := range marks {
		writes.Go(func() error {
			for _, o := range []counter.Operation{k.first(), k.again(time.Now().UnixMilli())} {
				if _, err := m.Cluster.Batch(ctx, []counter.Operation{o}); !errors.Is(err, counter.AlreadyApplied) {
					return err
				}
			}
			return nil
		})
	}
	return writes.Wait()
}

// Overlap is the error of a merge that would add to a counter to which another merge has added.
type Overlap struct {
	row     Row
	ofGroup bool // only the group is known
}

func (e *Overlap) Error() string {
	what := (&Row{Group: e.row.Group, Key: e.row.Key}).what()
	if e.ofGroup {
		what = "the group of " + what
	}
	return fmt.Sprintf("%s: another merge has recently added to %s", e.row.place(), what)
}

// markedRow is the first row of a file that needs a mark.
type markedRow struct {
	mark
	row      Row
	addition string // the ID of the row's addition
}

// checkMarks returns *Overlap if a counter of the batch has the mark of another merge. A mark is the
// merge's own if an earlier run has applied the first addition to that counter.
func (m Merge) checkMarks(ctx context.Context, batch mergeBatch) error {
	var rows []markedRow
	for _, a := range batch.additions {
		for _, row := range a.rows {
			for _, k := range []mark{{row.Group, row.Key}, {row.Group, ""}} {
				if !batch.handled[k] {
					batch.handled[k], rows = true, append(rows, markedRow{k, row, a.id})
				}
			}
		}
	}
	err := m.findMarked(ctx, rows)
	if !errors.As(err, new(*Overlap)) {
		return err
	}
	m.IDs = BatchIDs // so that dropMerged asks for every ID
	if _, err := m.dropMerged(ctx, &batch); err != nil {
		return err
	}
	return m.findMarked(ctx, slices.DeleteFunc(rows, func(r markedRow) bool {
		return !slices.ContainsFunc(batch.additions, func(a addition) bool { return a.id == r.addition })
	}))
}

// findMarked returns *Overlap for the first of the rows whose mark exists.
func (m Merge) findMarked(ctx context.Context, rows []markedRow) error {
	for len(rows) > 0 {
		var (
			ids    []counter.Operation
			owners []markedRow
		)
		for bytes := 0; len(rows) > 0 && bytes < batchBytesMax; rows = rows[1:] {
			for _, o := range rows[0].all() {
				ids, owners, bytes = append(ids, o), append(owners, rows[0]), bytes+rows[0].row.bytes()
			}
		}
		at, err := m.firstKnown(ctx, ids, &owners[0].row)
		if err != nil {
			return err
		}
		if at >= 0 {
			return &Overlap{owners[at].row, owners[at].key == ""}
		}
	}
	return nil
}
