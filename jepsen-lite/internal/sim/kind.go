package sim

import "slices"

// kind is a kind of fault.
type kind struct {
	name       string
	affects    parts
	membersMin int  // the fault needs at least this many members
	byOperator bool // an operator changes the members; two such faults can overlap
	// possible reports whether the fault is possible now. nil means always.
	possible func(*world) bool
	// inject injects the fault and waits for proof of its effect. The caller then heals the fault.
	inject func(*fault) error
}

// parts is a set of parts of the cluster. Two faults overlap only if they affect different parts.
type parts int

const (
	processes parts = 1 // and their disks
	network   parts = 2
	clocks    parts = 4
	members   parts = 8
	leaders   parts = 16 // the fault needs a certain leader, or a change of leader
	disks     parts = 32 // the fault needs a node to react to its disk
	load      parts = 64

	everything = ^parts(0)
)

// allKinds returns the kinds of faults. Reordering them changes the faults that each seed produces.
func allKinds() []kind {
	return slices.Concat(
		processKinds(), diskKinds(), damageKinds(), networkKinds(), clockKinds(), memberKinds(), operatorKinds(),
		lateKinds(), livenessKinds(), deposedKinds(),
	)
}
