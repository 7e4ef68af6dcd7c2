//go:build linux

package nemesis

import (
	"context"
	"fmt"
	"time"

	"tally/jepsen-lite/history"
)

const (
	surgeCallers = 2000
	// surgeTimeout outlasts a concurrent fault during which no node serves.
	surgeTimeout = time.Minute
)

// loadKinds returns the faults that clients cause.
func loadKinds() []Kind {
	return []Kind{{
		Name: history.Surge, Does: "thousands of callers arrive at once, and half of them have short timeouts",
		Affects: Load, Workloads: true, Inject: surge,
	}, {
		Name: "skip-watchers", Does: "with --audience: the watches of users wait until nodes skip their backlog",
		Affects: Load, Workloads: true, Audience: true, Inject: skipWatchers,
	}}
}

func surge(i *Injection) error {
	i.Begin(nil, "waves of %d callers", surgeCallers)
	ctx, cancel := context.WithTimeout(i.Context, surgeTimeout)
	defer cancel()
	outcomes := i.suite.Surge(ctx, i.Rand, surgeCallers)
	if !outcomes.Proven() {
		return fmt.Errorf("no effect within %v: %v", surgeTimeout, outcomes)
	}
	i.Prove("%v", outcomes)
	return nil
}
