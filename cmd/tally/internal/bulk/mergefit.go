package bulk

import (
	"context"
	"errors"
	"fmt"

	"tally/counter"
)

// Memory is the size of a cluster's state. BytesMax is 0 if there is no limit, or if it is unknown.
type Memory struct{ Bytes, BytesMax uint64 }

// crowdsOutUsers reports whether more bytes fill the 90% at which users can add nothing.
func (m Memory) crowdsOutUsers(more uint64) bool {
	return m.BytesMax > 0 && m.Bytes+more >= m.BytesMax-m.BytesMax/10
}

func (m Memory) describe(more uint64) string {
	const mib = 1 << 20
	return fmt.Sprintf("%.1f MiB, and the cluster already uses %.1f of %.1f MiB",
		float64(more)/mib, float64(m.Bytes)/mib, float64(m.BytesMax)/mib)
}

// Fit returns the merge to write, and notes for the operator. It fails if the rows cannot fit into
// the memory. It changes nothing.
//
// An ID takes more memory than a counter or a like. If memory is short, the merge therefore records
// fewer. That is not the default, because a later run of an edited file is then less exact.
func (m Merge) Fit(ctx context.Context, memory Memory) (_ Merge, notes []string, err error) {
	if memory.BytesMax == 0 {
		return m, nil, nil
	}
	need := newEmptyRehearsal().measure(ctx, m)
	if memory.crowdsOutUsers(need) && m.IDs == AllIDs {
		frugal := m
		frugal.IDs = fewIDs
		if less := newEmptyRehearsal().measure(ctx, frugal); less < need {
			m, need = frugal, less
			notes = append(notes, "to save memory, this merge stores fewer IDs; a later run of an edited file adds no counters to these groups, and can bring back withdrawn likes")
		}
	}
	if memory.crowdsOutUsers(need) {
		if need, err = m.measureOnBackup(ctx, memory, need); err != nil {
			return m, nil, fmt.Errorf("nothing was merged, because %w", err)
		}
	}
	if need > 0 && memory.crowdsOutUsers(need) {
		notes = append(notes, "the rows need up to "+memory.describe(need)+"; users can add nothing from 90% on, and the merge stops at 100%; "+m.remedy())
	}
	return m, notes, ctx.Err()
}

// measureOnBackup corrects an estimate of the memory that the merge needs, and fails if that is too
// much. The cluster may already have the groups, their users, or the rows of an earlier run.
func (m Merge) measureOnBackup(ctx context.Context, memory Memory, estimate uint64) (uint64, error) {
	machine, err := restoreBackup(ctx, m.Cluster.Backup)
	if errors.Is(err, counter.Forbidden) {
		return estimate, nil
	}
	if err != nil {
		return 0, fmt.Errorf("memory is short, and the backup for measuring it has failed: %w", err)
	}
	need := (&rehearsal{machine: machine}).measure(ctx, m)
	if need > 0 && memory.Bytes+need > memory.BytesMax {
		return 0, fmt.Errorf("the rows need at least %s; %s", memory.describe(need), m.remedy())
	}
	return need, nil
}

func (m Merge) remedy() string {
	if m.IDs == BatchIDs {
		return "raise --state-bytes-max"
	}
	return "raise --state-bytes-max, or pass --low-memory"
}
