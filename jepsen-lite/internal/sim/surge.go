package sim

import (
	"context"
	"fmt"

	"tally/jepsen-lite/history"
)

// surgeCallers is more than the proposals that a simulated leader accepts.
const surgeCallers = 600

// loadKinds returns the faults that clients cause. A run has them only if Planted.Only names them,
// because one surge has about as many requests as a whole seed.
func loadKinds() []kind {
	return []kind{{name: history.Surge, affects: load, inject: surge}}
}

// surge fills the nodes' queues. Computing takes no virtual time, so requests wait only for disks and
// the network.
func surge(f *fault) error {
	f.begin(nil, "waves of %d callers", surgeCallers)
	ctx, cancel := context.WithTimeout(context.Background(), proofTimeout)
	defer cancel()
	outcomes := f.world.suite.Surge(ctx, f.random, surgeCallers)
	if !outcomes.Proven() {
		return fmt.Errorf("no effect within %v: %v", proofTimeout, outcomes)
	}
	f.prove("%v", outcomes)
	return nil
}
