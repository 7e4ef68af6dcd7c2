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
// An ID takes more memory than a counter. If memory is short, the plain counts of a group therefore
// share one. That is not the default, because a later run then skips counters that the file has gained.
func (m Merge) Fit(ctx context.Context, memory Memory) (_ Merge, notes []string, err error) {
	var need uint64
	if memory.BytesMax > 0 {
		need = m.measure(m.Table.rows)
	}
	size := m.Table.Size()
	saves := size.Rows-size.Contributions > size.Groups
	if m.byGroup, err = m.chooseIDs(ctx, saves && memory.crowdsOutUsers(need)); err != nil {
		return m, nil, err
	}
	if m.byGroup {
		notes = append(notes, "to save memory, this merge remembers whole groups; a later run with its ID adds no plain counts to them")
		need = m.measure(m.Table.rows)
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

// chooseIDs reports whether groups get the IDs. The choice of an earlier run overrides the wish,
// because its counts would otherwise be added twice.
func (m Merge) chooseIDs(ctx context.Context, wish bool) (byGroup bool, _ error) {
	groups, err := m.hasBegun(ctx, true)
	if err != nil || !groups && !wish {
		return false, err
	}
	counters, err := m.hasBegun(ctx, false)
	if groups && counters {
		return false, errors.New("nothing was merged, because this file overlaps two that were merged in different ways with this ID; remove the groups of one of them")
	}
	return !counters, err
}

// hasBegun reports whether the cluster remembers one of the IDs of the plain counts. It sends them
// with conditions that contradict each other, so that they are looked up but never recorded.
func (m Merge) hasBegun(ctx context.Context, byGroup bool) (bool, error) {
	m.byGroup = byGroup
	err := m.eachBatch(ctx, func(batch []addition) error {
		var probe []counter.Operation
		for _, a := range batch {
			if a.rows[0].User == "" {
				probe = append(probe, once(a.rows[0].Group, a.id))
			}
		}
		if probe == nil {
			return nil
		}
		first := batch[0].rows[0]
		for value := range int64(2) {
			required := []counter.Counter{{Key: first.Key, Value: value}}
			probe = append(probe, counter.Operation{Kind: counter.Require, Group: first.Group, Counters: required})
		}
		_, err := m.Cluster.Batch(ctx, probe)
		if errors.Is(err, counter.ConditionFailed) || errors.Is(err, counter.StateFull) { // a known ID precedes both
			return nil
		}
		return err
	})
	if errors.Is(err, counter.AlreadyApplied) {
		return true, nil
	}
	return false, err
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
		operations, _ := operationsOf(batch)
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
