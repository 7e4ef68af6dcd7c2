package bulk

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tally/counter"
)

// Memory is the size of a cluster's state. BytesMax is 0 if there is no limit, or if it is unknown.
type Memory struct{ Bytes, BytesMax uint64 }

// crowdsOutUsers reports whether more bytes fill the 90% at which users can add nothing.
func (m Memory) crowdsOutUsers(more uint64) bool {
	return m.BytesMax > 0 && m.Bytes+more >= m.BytesMax-m.BytesMax/10
}

const mib = 1 << 20

// adviseLimit names a limit that more bytes would fill to 80%.
func (m Memory) adviseLimit(more uint64) string {
	return fmt.Sprintf("raise --state-bytes-max to %dMiB", (m.Bytes+more)*5/4/mib+1)
}

func (m Memory) describe(more uint64) string {
	return fmt.Sprintf("%.1f MiB, and the cluster already uses %.1f of %.1f MiB",
		float64(more)/mib, float64(m.Bytes)/mib, float64(m.BytesMax)/mib)
}

// Fit returns the merge to write, and notes for the operator. It fails if the rows cannot fit into
// the memory. It changes nothing.
//
// An ID takes more memory than a counter or a like. A merge that cannot fit otherwise records
// fewer. That is not the default, because a later run of an edited file is then less exact.
func (m Merge) Fit(ctx context.Context, memory Memory) (_ Merge, notes []string, err error) {
	expiring := m.Table.firstExpiringWithin(MergeMemory)
	if m.IDs == BatchIDs && expiring != nil {
		return m, nil, fmt.Errorf("nothing was merged, because %s expires soon, and a later run would then count other rows twice; "+
			"move the counters that have such rows into another file, and merge that without --low-memory", expiring.place())
	}
	m.batchesShift = expiring != nil
	if memory.BytesMax == 0 {
		return m, nil, nil
	}
	need, fits, err := m.measure(ctx, memory)
	if err == nil && !fits && m.IDs == AllIDs {
		m.IDs = fewIDs
		notes = append(notes, "to save memory, this merge stores fewer deduplication IDs; if you merge an edited file later, it adds no counters to these groups, and can bring back withdrawn likes")
		need, fits, err = m.measure(ctx, memory)
	}
	if err != nil {
		return m, nil, fmt.Errorf("nothing was merged, because memory is short, and the backup that is needed to check whether the rows fit has failed: %w", err)
	}
	if !fits {
		return m, nil, fmt.Errorf("nothing was merged, because the rows need at least %s; %s", memory.describe(need), m.remedy(ctx, memory, need))
	}
	if need > 0 && memory.crowdsOutUsers(need) {
		notes = append(notes, "the rows need up to "+memory.describe(need)+"; from 90% of that limit on, users cannot add data, but the merge continues up to 100%; "+memory.adviseLimit(need))
	}
	return m, notes, ctx.Err()
}

// firstExpiringWithin returns a row that a later run within this time would leave out, or nil.
func (t *Table) firstExpiringWithin(d time.Duration) *Row {
	for i := range t.rows {
		if e := t.rows[i].Expiry; e.Rule == counter.ExpireAt && e.Ms <= t.nowMs+d.Milliseconds() {
			return &t.rows[i]
		}
	}
	return nil
}

// measure returns the bytes that the merge adds, and whether they may fit. If an estimate says no, it
// tries a backup, because the cluster may already have the groups, or the rows of an earlier run.
func (m Merge) measure(ctx context.Context, memory Memory) (need uint64, fits bool, _ error) {
	need = newEmptyRehearsal().measure(ctx, m)
	if memory.Bytes+need <= memory.BytesMax {
		return need, true, nil
	}
	machine, err := restoreBackup(ctx, m.Cluster.Backup)
	if errors.Is(err, counter.Forbidden) {
		return need, true, nil
	}
	if err != nil {
		return 0, false, err
	}
	need = (&rehearsal{machine: machine}).measure(ctx, m)
	return need, need == 0 || memory.Bytes+need <= memory.BytesMax, nil
}

// remedy says how a merge that needs too much memory would fit.
func (m Merge) remedy(ctx context.Context, memory Memory, need uint64) string {
	lean := m
	lean.IDs = BatchIDs
	if m.IDs == BatchIDs || m.batchesShift || memory.Bytes+newEmptyRehearsal().measure(ctx, lean) > memory.BytesMax {
		return memory.adviseLimit(need)
	}
	return memory.adviseLimit(need) + ", or pass --low-memory if you will not merge another version of this file"
}
