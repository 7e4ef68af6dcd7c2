package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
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
	need := m.measure(m.Table.rows)
	if memory.crowdsOutUsers(need) {
		frugal := m
		frugal.fewIDs = true
		if less := frugal.measure(m.Table.rows); less < need {
			m, need = frugal, less
			notes = append(notes, "to save memory, this merge stores fewer IDs; a later run of an edited file adds no counters to these groups, and can bring back withdrawn likes")
		}
	}
	if !memory.crowdsOutUsers(need) {
		return m, notes, nil
	}
	// Groups that exist may need nothing more, for example if an earlier run has merged them.
	missing, err := m.rowsOfMissingGroups(ctx)
	if err != nil && !errors.Is(err, counter.Forbidden) { // a token that may not list gets the warning
		return m, nil, err
	}
	if least := m.measure(missing); least > 0 && memory.Bytes+least > memory.BytesMax {
		return m, nil, fmt.Errorf("nothing was merged, because the rows need at least %s; raise --state-bytes-max", memory.describe(least))
	}
	warning := "the rows need up to " + memory.describe(need) + "; users can add nothing from 90% on, and the merge stops at 100%"
	return m, append(notes, warning), nil
}

// measure returns the memory that the rows and their IDs take in an empty state, without rankings.
func (m Merge) measure(rows []Row) uint64 {
	machine, nowMs := fsm.NewMachine(fsm.Config{}), time.Now().UnixMilli()
	apply := func(c fsm.Command) {
		c.TimeMs = nowMs
		machine.Apply(&raft.Log{Index: machine.AppliedIndex() + 1, Term: 1, Data: c.Append(nil)})
	}
	apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: strings.Repeat("0", 32), Level: fsm.HighestLevel})
	for batch := range m.batchesOf(rows) {
		batch = m.toWrite(batch)
		operations, _ := batch.operations()
		mutation := counter.Mutation{Batch: true, Operations: operations}
		apply(fsm.Command{Type: fsm.TypeMutation, Level: fsm.LevelOf(&mutation), Mutation: mutation})
	}
	return machine.Bytes()
}

// rowsOfMissingGroups returns the rows of the groups that the cluster does not have.
func (m Merge) rowsOfMissingGroups(ctx context.Context) ([]Row, error) {
	if len(m.Table.rows) == 0 {
		return nil, nil
	}
	missing := slices.Clone(m.Table.groups)
	compare := func(rows []Row, group string) int { return strings.Compare(rows[0].Group, group) }
	for existing, err := range m.Cluster.Groups(ctx, m.Table.prefix()) {
		if err != nil {
			return nil, err
		}
		if at, found := slices.BinarySearchFunc(m.Table.groups, existing.Group, compare); found {
			missing[at] = nil
		}
	}
	return slices.Concat(missing...), nil
}
