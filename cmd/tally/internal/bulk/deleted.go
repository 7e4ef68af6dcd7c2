package bulk

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tally/counter"
	"tally/fsm"
	"tally/internal/encoding/hint"
)

// Deleted collects groups from a replay, each as it was just before it was deleted. No single revision
// has these states, because clients keep counting between the steps of a delete by prefix.
type Deleted struct {
	Prefix string

	groups map[string]*Export
	twice  error
}

// Observe is an archive.Observer.
func (d *Deleted) Observe(state *fsm.Machine, m *counter.Mutation) (after func()) {
	before := map[string]*Export{}
	for _, o := range m.Operations {
		if o.Kind != counter.Delete || !o.All || !strings.HasPrefix(o.Group, d.Prefix) {
			continue
		}
		if g, exists := findGroup(state, o.Group); exists {
			e := &Export{Users: true, Cluster: fsm.Contents{Index: state.AppliedIndex()}}
			e.addGroup(state, g)
			before[o.Group] = e
		}
	}
	return func() {
		for group, e := range before {
			if _, exists := findGroup(state, group); !exists { // else the mutation was refused, or has replaced the group
				d.add(group, e, state.AppliedIndex())
			}
		}
	}
}

func findGroup(state *fsm.Machine, group string) (_ counter.GroupSummary, exists bool) {
	if found := state.List(group, "", 1, true).Groups; len(found) > 0 && found[0].Group == group {
		return found[0], true
	}
	return counter.GroupSummary{}, false
}

func (d *Deleted) add(group string, e *Export, revision uint64) {
	if d.groups == nil {
		d.groups = map[string]*Export{}
	}
	if d.groups[group] != nil && d.twice == nil {
		d.twice = fmt.Errorf("the group %s was deleted again at revision %d; undo the revisions from there on first, and then those before it, with a separate --deleted range for each export",
			hint.Shorten(group), revision)
	}
	d.groups[group] = e
}

// Export returns the collected groups with their contributions. It fails if one was deleted twice.
func (d *Deleted) Export() (*Export, error) {
	all := &Export{Users: true}
	for _, group := range slices.Sorted(maps.Keys(d.groups)) {
		e := d.groups[group]
		all.Rows = append(all.Rows, e.Rows...)
		all.Contributions += e.Contributions
		all.Holds += e.Holds
		all.Cluster.Index = max(all.Cluster.Index, e.Cluster.Index)
	}
	return all, d.twice
}
