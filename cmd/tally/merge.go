package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tally/cmd/tally/internal/bulk"
)

// merge is "tally import --merge".
func (p *program) merge(ctx context.Context, merge bulk.Merge, result importResult, status *progress) error {
	if err := merge.Keys.CheckNamed(merge.Table); err != nil {
		return usagef("nothing was merged, because %v", err)
	}
	var merged bulk.Merged
	err := merge.Check(ctx)
	if err == nil {
		err = merge.Table.Check(ctx, merge.Cluster, status.step("groups checked"))
	}
	if err == nil && !result.DryRun {
		merged, err = merge.Write(ctx, status.step("rows merged"))
	}
	status.clear()
	if err != nil {
		return p.mergeFailed(ctx, merge, err)
	}
	result.MergeID = merge.ID
	if result.DryRun {
		status.println("note: nothing was changed, because of --dry-run")
		return p.print(result.document())
	}
	if merged.Superseded > 0 {
		status.println(fmt.Sprintf("note: rows are left out because the cluster has a newer choice of their user, their --if-missing counter, or a value that is at least as good: %d", merged.Superseded))
	}
	if merged.Repeated > 0 {
		status.println(fmt.Sprintf("note: rows that were already merged in the last %d days are left out: %d; "+
			"with a new --merge-id, they would count a second time", mergeDays, merged.Repeated))
	}
	result.Skipped, result.Merged = merged.Expired, &merged
	return p.print(result.document())
}

const mergeDays = int(bulk.MergeMemory / (24 * time.Hour))

func (p *program) mergeFailed(ctx context.Context, merge bulk.Merge, err error) error {
	if incomplete, ok := errors.AsType[*bulk.Incomplete](err); ok {
		cause := explain(incomplete.Cause, true).text
		if ctx.Err() != nil {
			cause = "it was interrupted"
		}
		fmt.Fprintf(p.Stderr, "tally: the merge has stopped after %d of %d rows: %s\n"+
			"Remove the cause, and repeat the command with the same file and flags within %d days of its first run; nothing counts twice.\n",
			incomplete.Written, merge.Table.Size().Rows, cause, mergeDays)
		return exitError(exitUnknown)
	}
	advice := "To resume that merge within 7 days of its first run, repeat it with its own file and flags."
	if errors.Is(err, bulk.ErrOldMerge) {
		advice = "If that merge was interrupted, finish it with the program that began it."
	} else if !errors.Is(err, bulk.ErrOtherFile) {
		return p.importFailed(err, merge.Table.Size())
	}
	return fmt.Errorf("nothing was merged, because the merge ID %q is taken: %w\n%s "+
		"A new --merge-id adds every row of the file on top, so first remove the rows that were already merged", merge.ID, err, advice)
}
