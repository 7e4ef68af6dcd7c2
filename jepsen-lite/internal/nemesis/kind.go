//go:build linux

package nemesis

import (
	"fmt"
	"slices"

	"tally/jepsen-lite/internal/proc"
)

// Kind is a kind of fault.
type Kind struct {
	Name string
	// Does is a one-line description of the fault.
	Does string
	// Affects has the parts of the cluster that the fault affects. Two faults overlap only if they
	// affect different parts.
	Affects Parts
	// Needs has the required capabilities of the system.
	Needs []proc.Capability
	// MachinesMin is the number of machines that the fault needs, 0 for any.
	MachinesMin int
	// Mode says whether the fault needs nodes with --peers, or without.
	Mode Mode
	// Shipped means that the fault needs a run with the Go client or the JavaScript client.
	Shipped bool
	// Workloads means that the fault needs a run with the workloads instead of those clients.
	Workloads bool
	// Audience means that the fault needs watchers that are users, and nodes that keep their backlog.
	Audience bool
	// Archive means that the fault needs nodes that keep an archive.
	Archive bool
	// Erases means that a minority of the nodes can lose its history.
	Erases bool
	// Inject injects the fault and waits for proof of its effect. The caller then heals the fault.
	// Inject returns an error if the fault could not be injected or had no effect.
	Inject func(*Injection) error
}

// Mode is how the members of a cluster change.
type Mode int

// The modes.
const (
	AnyMode      Mode = iota
	WithOperator      // by --join and requests
	WithPeers         // by themselves
)

// Parts is a set of parts of the cluster.
type Parts int

// The parts.
const (
	Processes Parts = 1 // and their disks
	Network   Parts = 2
	Clocks    Parts = 4
	Members   Parts = 8  // the membership, and the majority needed to change it
	Leader    Parts = 16 // the fault needs a certain leader, or a change of leader
	Load      Parts = 32 // the fault overloads the nodes, or needs them to react in time
)

// Kinds returns all kinds of faults in the order of the documentation.
func Kinds() []Kind {
	return slices.Concat(processKinds(), networkKinds(), diskKinds(), slowDiskKinds(), clockKinds(), loadKinds(), memberKinds(), newClusterKinds(), archiveKinds(), peerKinds(), shippedKinds())
}

// Possible splits kinds into the faults that can run with the given machines and capabilities, and
// the faults that must be skipped.
func Possible(kinds []Kind, machines int, can proc.Capabilities) (possible []Kind, skipped []Skip) {
	for _, k := range kinds {
		if reason := k.impossible(machines, can); reason != "" {
			skipped = append(skipped, Skip{k.Name, reason})
			continue
		}
		possible = append(possible, k)
	}
	return possible, skipped
}

// Skip is a kind that is impossible here, with the reason.
type Skip struct {
	Kind   string `json:"kind"`
	Reason string `json:"reason"`
}

func (k Kind) impossible(machines int, can proc.Capabilities) string {
	for _, need := range k.Needs {
		if !can.Has(need) {
			return string(need) + ": " + can.Missing[need]
		}
	}
	if k.MachinesMin > machines {
		return fmt.Sprintf("it needs %d nodes", k.MachinesMin)
	}
	return ""
}
