package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"tally/client"
	"tally/cmd/tally/internal/bulk"
	"tally/counter"
)

// parseMergeKeys reads --sums and --exclusive.
func parseMergeKeys(sums, choices []string) (bulk.MergeKeys, error) {
	keys := bulk.MergeKeys{Sums: sums}
	for _, set := range choices {
		keys.Exclusive = append(keys.Exclusive, strings.Split(set, ","))
	}
	if err := keys.Check(); err != nil {
		return keys, usagef("--sums and --exclusive: %v", err)
	}
	return keys, nil
}

// merge is "tally import --merge".
func (p *program) merge(ctx context.Context, calls *client.Client, merge bulk.Merge, result importResult, status *progress) error {
	if err := merge.Keys.CheckNamed(merge.Table); err != nil {
		return usagef("nothing was merged, because %v; list keys that add up in --sums, and each like or poll in its own --exclusive, "+
			"such as --sums gifts --exclusive likes --exclusive yes,no", err)
	}
	err := merge.Check(ctx)
	if err == nil {
		err = merge.Table.Check(ctx, merge.Cluster, status.step("groups checked"))
	}
	status.clear()
	if errors.Is(err, counter.InvalidRequest) {
		status.println("note: --merge needs cluster level 7; tally status shows the level")
	}
	if overlap, ok := errors.AsType[*bulk.Overlap](err); ok {
		return fmt.Errorf("nothing was merged, because the file could count twice: %w\n"+
			"If the file is a corrected version, pass --merge-id with the ID that the earlier merge printed. That adds only the counters and users that are new in their group, and corrects no values.\n"+
			"To add all rows on top of the earlier merge, pass --merge-id with a new name", overlap)
	}
	if err != nil {
		return p.importFailed(err, merge.Table.Size())
	}
	merge, notes, err := merge.Fit(ctx, readMemory(ctx, calls, status))
	if err != nil {
		return err
	}
	for _, note := range notes {
		status.println("note: " + note)
	}
	result.MergeID = merge.ID
	if result.DryRun {
		status.println("note: nothing was changed, because of --dry-run")
		return p.print(result.document())
	}

	merged, err := merge.Write(ctx, status.step("rows merged"))
	status.clear()
	days := bulk.MergeMemory.Hours() / 24
	if incomplete, ok := errors.AsType[*bulk.Incomplete](err); ok {
		editing := fmt.Sprintf("If you edit the file, add --merge-id %q.", merge.ID)
		if merge.IDs == bulk.BatchIDs {
			editing = "Do not edit the file: with --low-memory, the rows of an edited file can count twice."
		}
		cause := explain(incomplete.Cause, true).text
		if ctx.Err() != nil {
			cause = "it was interrupted"
		}
		fmt.Fprintf(p.Stderr, "tally: the merge has stopped after %d of %d rows: %s\n"+
			"Remove the cause and repeat the command within %v days; nothing counts twice. %s\n",
			incomplete.Written, merge.Table.Size().Rows, cause, days, editing)
		return exitError(exitUnknown)
	}
	if err != nil {
		return err
	}
	if merged.Superseded > 0 {
		status.println(fmt.Sprintf("note: rows of users who have made their choice again in the cluster are left out: %d", merged.Superseded))
	}
	if merged.Repeated > 0 {
		status.println(fmt.Sprintf("note: rows that were already merged in the last %v days are left out: %d; "+
			"with a new --merge-id, they would count a second time", days, merged.Repeated))
		if merge.Named { // the cluster remembers no values, and only the default ID shows that the file is the same
			status.println("note: a merge ID adds each counter and user only once, so their rows are left out even if you have edited them; " +
				"to correct a value, merge the difference with a new --merge-id")
		}
	}
	if merged.Expired > 0 {
		status.println(fmt.Sprintf("note: rows that have expired during the merge are skipped: %d", merged.Expired))
	}
	result.Skipped += merged.Expired
	result.Merged = &merged
	return p.print(result.document())
}

// readMemory returns the memory of the leader, whose limit decides. If it cannot, it prints a note.
func readMemory(ctx context.Context, calls *client.Client, status *progress) bulk.Memory {
	var overview counter.Overview
	cluster, err := calls.Cluster(ctx)
	if err == nil {
		overview, err = calls.Overview(ctx)
	}
	if err == nil && cluster.Leader != nil {
		if leader, found := overview.Nodes[cluster.Leader.ID]; found {
			return bulk.Memory{Bytes: leader.StateBytes, BytesMax: leader.StateBytesMax}
		}
	}
	status.println("note: cannot check whether the rows fit into the memory; that needs a leader, and the role admin")
	return bulk.Memory{}
}
