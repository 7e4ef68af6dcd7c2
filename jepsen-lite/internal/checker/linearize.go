package checker

import (
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"tally/jepsen-lite/history"
)

// linearize searches for a valid order of the operations. Slow disks keep so many changes in flight
// that a full search may never end, so it first tries the order of their revisions. That order is
// only a hint: it must satisfy the same model and the same times as any other.
func linearize(operations []porcupine.Operation, timeout time.Duration) porcupine.CheckResult {
	if porcupine.CheckOperationsTimeout(inRevisionOrder(operations), operations, timeout) == porcupine.Ok {
		return porcupine.Ok
	}
	return porcupine.CheckOperationsTimeout(Model(), operations, timeout)
}

// inRevisionOrder returns a Model that accepts the changes only in the order of their revisions.
func inRevisionOrder(operations []porcupine.Operation) porcupine.Model {
	var revisions []uint64
	for _, o := range operations {
		if o.Input.(input).kind != history.Read {
			revisions = append(revisions, o.Output.(output).token)
		}
	}
	slices.Sort(revisions)

	type position struct {
		groups  groups
		changes int
	}
	return porcupine.Model{
		Init: func() any { return position{groups: groups{}} },
		Step: func(state, in, out any) (bool, any) {
			at := state.(position)
			if in.(input).kind != history.Read {
				if out.(output).token != revisions[at.changes] {
					return false, state
				}
				at.changes++
			}
			valid, after := step(at.groups, in.(input), out.(output))
			return valid, position{groups: after, changes: at.changes}
		},
		Equal: func(a, b any) bool { return a.(position).changes == b.(position).changes },
	}
}
